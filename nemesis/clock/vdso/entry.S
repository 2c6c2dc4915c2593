// Switches between the caller's stack and a private one. See frame.h.
#include "frame.h"

    .text
    .globl commit, timed_entry
    .hidden commit, timed_entry

commit:
    push %rbx
    mov %rdx, %rbx
    mov %rdi, %rax
    mov (%rsi), %rdi
    mov 16(%rsi), %rdx
    mov 24(%rsi), %r10
    mov 32(%rsi), %r8
    mov 40(%rsi), %r9
    mov 8(%rsi), %rsi
    syscall
committed:
    mov %rax, FRAME_RESULT(%rbx)
    pop %rbx
    ret
    // The tracer derives the address of `committed` from the entry point.
    .org committed + 16, 0xCC

.macro each_saved_register action
    .set offset, 32
    .irp register, rdi, rsi, rdx, r10, r8, r9, rbx, rbp, r12, r13, r14, r15
    \action \register
    .set offset, offset + 8
    .endr
.endm
.macro save register
    mov %\register, offset(%r11)
.endm
.macro restore register
    mov offset(%rsp), %\register
.endm

// Replaces a `syscall` instruction, with the return address in rcx. It changes only rax, rcx, r11 and the status flags.
// A cancelled thread may be unwound from the parts that run on the caller's stack.
timed_entry:
    .cfi_startproc
    .cfi_def_cfa %rsp, 0
    .cfi_register %rip, %rcx
    movabs $LOCKS - 8, %r11
1:  add $8, %r11
    cmpl $0, (%r11)
    jne 1b
    lock btsl $0, (%r11)
    jc 1b
    // From the address of the lock to that of the frame. Rotation sets the upper half without a second register.
    sub $LOCKS & 0xFFFFFFFF, %r11d
    shl $STACK_BITS - 3, %r11d
    add $(STACKS & 0xFFFFFFFF) + FRAME_OFFSET, %r11d
    rol $32, %r11
    or $STACKS >> 32, %r11
    rol $32, %r11
    mov %rax, (%r11)
    mov %rcx, 8(%r11)
    mov %rsp, 16(%r11)
    each_saved_register save
    movq $NO_RESULT, FRAME_RESULT(%r11)
    movq $0, FRAME_MODE(%r11)
    mov %r11, %rsp
    .cfi_undefined %rip
    mov %r11, %rdi
    call timed_call
    each_saved_register restore
    mov 8(%rsp), %rcx
    mov 24(%rsp), %r11
    mov 16(%rsp), %rsp
    .cfi_register %rip, %rcx
    movl $0, (%r11)
    jmp *%rcx
    .cfi_endproc

    .section .note.GNU-stack, "", @progbits
