//! The adapter for a released struct of command-line options.

/// Defines a released struct with some of the fields of `$full`, from which it also takes their flags and help.
#[doc(hidden)]
#[macro_export]
macro_rules! released_options {
    (
        $(#[$attribute:meta])*
        $name:ident of $full:ident {
            optional { $($(#[$of_optional:meta])* $optional:ident: $optional_type:ty,)* }
            lists { $($list:ident: $list_type:ty,)* }
            required { $($(#[$of_required:meta])* $required:ident: $required_type:ty,)* }
        }
    ) => {
        $(#[$attribute])*
        #[allow(missing_docs, reason = "the full struct documents each field")]
        pub struct $name {
            $($(#[$of_optional])* pub $optional: Option<$optional_type>,)*
            $(pub $list: Vec<$list_type>,)*
            $($(#[$of_required])* pub $required: $required_type,)*
        }

        impl $name {
            /// Returns `full` with the values of these fields.
            #[doc(hidden)]
            pub fn applied_to(self, mut full: $full) -> $full {
                $(full.$optional = self.$optional;)*
                $(full.$list = self.$list;)*
                $(full.$required = self.$required;)*
                full
            }
        }

        impl From<$name> for $full {
            fn from(released: $name) -> Self {
                released.applied_to(Self::default())
            }
        }

        impl From<$full> for $name {
            fn from(full: $full) -> Self {
                Self {
                    $($optional: full.$optional,)*
                    $($list: full.$list,)*
                    $($required: full.$required,)*
                }
            }
        }

        impl clap::Args for $name {
            fn group_id() -> Option<clap::Id> {
                Some(stringify!($name).into())
            }

            fn augment_args(command: clap::Command) -> clap::Command {
                let ids = [$(stringify!($optional),)* $(stringify!($list),)* $(stringify!($required),)*];
                let full = <$full as clap::Args>::augment_args(clap::Command::new(""));
                let arguments = full.get_arguments().filter(|it| ids.contains(&it.get_id().as_str()));
                let group = clap::ArgGroup::new(stringify!($name)).multiple(true).args(ids);
                command.args(arguments).group(group)
            }

            fn augment_args_for_update(command: clap::Command) -> clap::Command {
                Self::augment_args(command)
            }
        }

        impl clap::FromArgMatches for $name {
            fn from_arg_matches(matches: &clap::ArgMatches) -> ::std::result::Result<Self, clap::Error> {
                let mut options = Self::from($full::default());
                options.update_from_arg_matches(matches).map(|()| options)
            }

            fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> ::std::result::Result<(), clap::Error> {
                $(if let Some(value) = matches.get_one(stringify!($optional)).cloned() {
                    self.$optional = Some(value);
                })*
                $(if let Some(values) = matches.get_many(stringify!($list)) {
                    self.$list = values.cloned().collect();
                })*
                $(if let Some(value) = matches.get_one(stringify!($required)).cloned() {
                    self.$required = value;
                })*
                Ok(())
            }
        }
    };
}
