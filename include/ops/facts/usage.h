/*
 * usage.h: what the program takes of its machine, measured when somebody asks: processor time, memory, traffic, and
 * what each of its processes holds.
 */
#ifndef BEAMGATE_USAGE_H
#define BEAMGATE_USAGE_H

#include "cluster/otp/process_state.h"
#include "ops/facts/facts.h"

/* Processor time of the loop's thread, and time since the start: the first never exceeds the second. */
struct cpu_usage {
    uint64_t busy_us;
    uint64_t total_us;
};
struct cpu_usage usage_cpu(const struct facts *f);
/* Of all threads, since the start. */
uint64_t usage_process_cpu_us(void);
/* Resident memory; 0 where it cannot be read. */
uint64_t usage_resident_bytes(void);
/* The same as erlang:statistics(scheduler_wall_time) has it: [{1, Active, Total}], one scheduler, the loop's thread. */
void usage_put_scheduler(const struct facts *f, struct buf *b);

/* The kinds of erlang:memory(), in its order. There are no atoms: theirs are 0. */
enum memory_kind {
    MEMORY_TOTAL,
    MEMORY_PROCESSES,
    MEMORY_PROCESSES_USED,
    MEMORY_SYSTEM,
    MEMORY_ATOM,
    MEMORY_ATOM_USED,
    MEMORY_BINARY,
    MEMORY_CODE,
    MEMORY_ETS,
    MEMORY_KINDS
};
extern const char *const memory_kind_name[MEMORY_KINDS];
struct memory_usage {
    uint64_t bytes[MEMORY_KINDS];
};
struct memory_usage usage_memory(const struct facts *f);

/* Bytes of clients and of other nodes. */
uint64_t usage_input(const struct facts *f);
uint64_t usage_output(const struct facts *f);
/* Messages of clients and of other nodes that were worked on: what a BEAM counts as reductions. */
uint64_t usage_work(const struct facts *f);
/* Sockets: listeners, links to other nodes, clients. */
uint32_t usage_sockets(const struct facts *f);

/* One process. On a stale handle info.kind is NULL and all else 0. */
struct process_usage {
    struct process_info info;
    struct process_row row;
    uint64_t bytes; /* as far as it knows them */
    uint64_t work;  /* messages worked on */
};
struct process_usage usage_process(const struct facts *f, handle_t p);

#endif
