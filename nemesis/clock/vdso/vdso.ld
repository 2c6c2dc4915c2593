/* One read-only segment whose addresses equal its file offsets, so that the file can be mapped as it is. */
SECTIONS {
    . = SIZEOF_HEADERS;
    .hash : { *(.hash) } :text
    .gnu.hash : { *(.gnu.hash) }
    .dynsym : { *(.dynsym) }
    .dynstr : { *(.dynstr) }
    .gnu.version : { *(.gnu.version) }
    .gnu.version_d : { *(.gnu.version_d) }
    .dynamic : { *(.dynamic) } :text :dynamic
    .rodata : { *(.rodata*) *(.got*) } :text
    .eh_frame_hdr : { *(.eh_frame_hdr) } :text :eh_frame_hdr
    .eh_frame : { *(.eh_frame) } :text
    .text : { *(.text*) }
    .data : { *(.data*) *(.bss*) *(.rela*) }
    ASSERT(SIZEOF(.data) == 0, "the vDSO cannot have variables or relocations")
    ASSERT(. <= 0x3ff8, "the vDSO overlaps the address of the kernel's clock_gettime")
    /DISCARD/ : { *(.note*) *(.comment) }
}

PHDRS {
    text PT_LOAD FLAGS(5) FILEHDR PHDRS;
    dynamic PT_DYNAMIC FLAGS(4);
    eh_frame_hdr PT_GNU_EH_FRAME;
}

/* The C libraries and Go look for this version. */
VERSION {
    LINUX_2.6 {
        global: __vdso_clock_gettime; __vdso_gettimeofday; __vdso_time;
        local: *;
    };
}
