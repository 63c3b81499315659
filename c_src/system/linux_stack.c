/*
 * linux_stack.c: stack.h with GCC's unwinder. Frame pointers would lose the callers of the C library, which has none.
 * The unwinder is loaded if it is there: its static form needs glibc 2.35, and the portable program runs on 2.34.
 */
#define _GNU_SOURCE 1 /* dl_iterate_phdr, REG_RIP */
#include "system/stack.h"

#include <dlfcn.h>
#include <link.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <ucontext.h>
#include <unwind.h>

enum { SEGMENTS_MAX = 96, BUILD_ID_BYTES_MAX = 32 };

/* A range of code, in the program or in a library that was loaded with it. */
struct segment {
    uintptr_t start, size;
    uintptr_t base; /* what the loader has added to the file's addresses */
    const char *library;
};

static struct segment segments[SEGMENTS_MAX];
static size_t segments_count;
static char build_id[2 * BUILD_ID_BYTES_MAX + 1];
static __typeof__(_Unwind_Backtrace) *unwind;
static __typeof__(_Unwind_GetIPInfo) *address_of_frame;

/* ---- the processor ---- */

/* Registers and ELF headers hold addresses as numbers. */
static const void *as_pointer(uintptr_t address)
{
    const void *pointer;
    memcpy(&pointer, &address, sizeof(pointer));
    return pointer;
}

static uintptr_t program_counter(const mcontext_t *registers)
{
#if defined(__x86_64__)
    return (uintptr_t)registers->gregs[REG_RIP];
#elif defined(__aarch64__)
    return registers->pc;
#else
    (void)registers;
    return 0;
#endif
}

/* Sets the registers back to the call that has just been made. */
static void undo_call(mcontext_t *registers)
{
#if defined(__x86_64__)
    const greg_t *return_address = as_pointer((uintptr_t)registers->gregs[REG_RSP]);
    registers->gregs[REG_RIP] = *return_address - 1;
    registers->gregs[REG_RSP] += (greg_t)sizeof(*return_address);
#elif defined(__aarch64__)
    enum { LINK_REGISTER = 30, INSTRUCTION_BYTES = 4 };
    registers->pc = registers->regs[LINK_REGISTER] - INSTRUCTION_BYTES;
#else
    (void)registers;
#endif
}

/* ---- at the start ---- */

static size_t padded(size_t bytes)
{
    return (bytes + 3) / 4 * 4;
}

static void find_build_id(const uint8_t *notes, size_t size)
{
    ElfW(Nhdr) note;
    for (size_t at = 0; at + sizeof(note) <= size; at += padded(note.n_descsz)) {
        memcpy(&note, notes + at, sizeof(note));
        at += sizeof(note) + padded(note.n_namesz);
        if (note.n_type != NT_GNU_BUILD_ID || note.n_descsz > BUILD_ID_BYTES_MAX)
            continue;
        for (size_t i = 0; i < note.n_descsz; i++)
            (void)snprintf(build_id + 2 * i, 3, "%02x", notes[at + i]);
    }
}

/* The program is the first file. */
static int note_file(struct dl_phdr_info *file, size_t size, void *unused)
{
    bool is_program = segments_count == 0;
    const char *slash = strrchr(file->dlpi_name, '/');
    const char *name = slash ? slash + 1 : file->dlpi_name;
    (void)size, (void)unused;
    for (size_t i = 0; i < file->dlpi_phnum; i++) {
        const ElfW(Phdr) *part = &file->dlpi_phdr[i];
        uintptr_t start = file->dlpi_addr + part->p_vaddr;
        bool is_code = part->p_type == PT_LOAD && (part->p_flags & PF_X);
        if (is_code && segments_count < SEGMENTS_MAX)
            segments[segments_count++] =
                (struct segment){start, part->p_memsz, file->dlpi_addr, is_program ? "" : name};
        if (is_program && part->p_type == PT_NOTE)
            find_build_id(as_pointer(start), part->p_memsz);
    }
    return 0;
}

static _Unwind_Reason_Code stop_at_once(struct _Unwind_Context *frame, void *unused)
{
    (void)frame, (void)unused;
    return _URC_END_OF_STACK;
}

/* The unwinder prepares itself in its first call, which is not safe in a signal's handler. */
void system_stack_prepare(void)
{
    void *library = dlopen("libgcc_s.so.1", RTLD_NOW);
    dl_iterate_phdr(note_file, NULL);
    address_of_frame = library ? dlsym(library, "_Unwind_GetIPInfo") : NULL;
    unwind = address_of_frame ? dlsym(library, "_Unwind_Backtrace") : NULL;
    if (unwind)
        unwind(stop_at_once, NULL);
}

/* ---- in a signal's handler ---- */

const char *system_build_id(void)
{
    return build_id[0] ? build_id : NULL;
}

/* The program would go on behind a breakpoint or a forbidden system call. */
bool system_is_fault(const siginfo_t *info)
{
    bool is_from_kernel = info->si_code > 0;
    return is_from_kernel && info->si_signo != SIGTRAP && info->si_signo != SIGSYS;
}

static struct stack_frame frame_at(uintptr_t address)
{
    for (const struct segment *s = segments; s < segments + segments_count; s++)
        if (address - s->start < s->size)
            return (struct stack_frame){s->library, address - s->base};
    return (struct stack_frame){0};
}

struct stack_frame system_stack_top(const void *context)
{
    return frame_at(program_counter(&((const ucontext_t *)context)->uc_mcontext));
}

struct walk {
    stack_frame_fn *fn;
    bool has_left_handler;
};

/* A caller's address is the one behind its call, which may belong to the next line or function. */
static _Unwind_Reason_Code take_frame(struct _Unwind_Context *frame, void *state)
{
    struct walk *walk = state;
    int was_interrupted = 0;
    uintptr_t address = address_of_frame(frame, &was_interrupted);
    walk->has_left_handler = walk->has_left_handler || was_interrupted;
    if (!address || !walk->has_left_handler)
        return _URC_NO_REASON;
    return walk->fn(frame_at(was_interrupted ? address : address - 1)) ? _URC_NO_REASON : _URC_END_OF_STACK;
}

/* A call through a bad pointer has arrived where there is no code to unwind, so the walk begins at the caller. */
void system_stack_walk(const siginfo_t *info, void *context, stack_frame_fn *fn)
{
    mcontext_t *registers = &((ucontext_t *)context)->uc_mcontext;
    const mcontext_t original = *registers;
    bool is_bad_access = info->si_signo == SIGSEGV && system_is_fault(info);
    if (!unwind)
        return;
    if (is_bad_access && (uintptr_t)info->si_addr == program_counter(registers))
        undo_call(registers);
    unwind(take_frame, &(struct walk){.fn = fn});
    *registers = original;
}
