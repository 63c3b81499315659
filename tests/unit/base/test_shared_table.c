/* test_shared_table.c: the table against a model, and after workers were killed or stopped inside it. */
#include "shared_rig.h"

#include "linux_only.h"

#include <stdlib.h>
#include <sys/ptrace.h>

#include "base/shared_table.h"

enum { KEYS = 40, TABLE_BYTES = 65536, APPEND_MAX = 30 };

static struct shared_table *table;
static size_t all_free;
static uint64_t seed = 1;

static int setup(void **state)
{
    table = shared_setup(state) == BG_OK ? shared_table_open(&memory, SHARED_CLIENTS, TABLE_BYTES, NULL) : NULL;
    all_free = table ? shared_table_free_bytes(table) : 0;
    return table ? 0 : -1;
}

static int teardown(void **state)
{
    shared_table_close(table);
    return shared_teardown(state);
}

static uint32_t below(uint32_t n)
{
    seed = seed * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)(seed >> 33) % n;
}

/* The keys fall into four buckets. */
static uint64_t key_at(uint64_t i)
{
    return i << 32 | i % 4;
}

/* Every queue holds consecutive numbers. Returns whether there was room. */
static bool extend(struct shared_record *r, uint32_t count)
{
    uint64_t words[APPEND_MAX];
    uint64_t next = r->length ? *shared_table_word(table, r, r->length - 1) + 1 : r->key;
    for (uint32_t i = 0; i < count; i++)
        words[i] = next + i;
    return shared_table_append(table, r, slice_make(words, count * sizeof(*words)));
}

static void change_something(void)
{
    uint64_t key = key_at(below(KEYS));
    uint32_t what = below(8);
    assert_always(shared_table_lock(table));
    struct shared_record *r = shared_table_find(table, key);
    if (!r)
        assert_always(shared_table_add(table, key) || shared_table_free_bytes(table) == 0);
    else if (what == 0)
        shared_table_remove(table, r);
    else if (what < 4)
        extend(r, below(APPEND_MAX) + 1);
    for (uint32_t n = below(12); r && what >= 4 && n > 0 && r->length > 0; n--)
        shared_table_pop(table, r);
    shared_table_unlock(table);
}

/* Each queue is whole, and each block is either free or in one record. */
static void assert_sound(void)
{
    size_t used = 0;
    assert_true(shared_table_lock(table));
    for (uint64_t i = 0; i < KEYS; i++) {
        const struct shared_record *r = shared_table_find(table, key_at(i));
        for (uint32_t w = 1; r && w < r->length; w++)
            assert_int_equal(*shared_table_word(table, r, w), *shared_table_word(table, r, 0) + w);
        used += r ? shared_table_cost(NULL, (r->skip + r->length) * sizeof(uint64_t)) : 0;
    }
    assert_int_equal(used + shared_table_free_bytes(table), all_free);
    shared_table_unlock(table);
}

static void random_changes_keep_the_table_sound(void **state)
{
    (void)state;
    for (int i = 0; i < 3000; i++) {
        change_something();
        assert_sound();
    }
}

static void bytes_come_back_as_they_were_appended(void **state)
{
    (void)state;
    char text[1000];
    char back[sizeof(text)];
    for (size_t i = 0; i < sizeof(text); i++)
        text[i] = (char)(i % 101);
    assert_true(shared_table_lock(table));
    struct shared_record *r = shared_table_add(table, 7);
    assert_true(shared_table_append(table, r, slice_make(text, 24)));
    assert_true(shared_table_append(table, r, slice_make(text + 24, sizeof(text) - 27)));
    shared_table_read(table, r, 0, back, 61);
    shared_table_read(table, r, 61, back + 61, sizeof(back) - 61);
    assert_memory_equal(back, text, sizeof(text) - 3);
    assert_memory_equal(back + sizeof(text) - 3, "\0\0\0", 3);
    shared_table_clear(table);
    assert_null(shared_table_find(table, 7));
    assert_int_equal(shared_table_free_bytes(table), all_free);
    shared_table_unlock(table);
}

static void a_full_table_gives_up_expired_records_and_evicts_only_when_asked(void **state)
{
    (void)state;
    struct shared_record *r = NULL;
    assert_true(shared_table_lock(table));
    for (uint64_t key = 0; (r = shared_table_add(table, key)) != NULL; key++)
        r->expires_us = 1000 + key;
    assert_false(shared_table_append(table, shared_table_find(table, 5), SLICE_LIT("x")));
    assert_int_equal(shared_table_make_room(table, 128, 999, false), 0);
    assert_int_equal(shared_table_free_bytes(table), 0);
    assert_int_equal(shared_table_make_room(table, 128, 1001, false), 0);
    assert_null(shared_table_find(table, 1));
    assert_non_null(shared_table_find(table, 2));
    assert_int_equal(shared_table_make_room(table, 256, 1001, true), 2);
    assert_int_equal(shared_table_free_bytes(table), 256);
    shared_table_unlock(table);
}

static void needs_robust_locks(void)
{
    skip_unless_linux("workers need Linux");
    if (getenv("UNDER_EMULATOR"))
        skip(); /* qemu-user does not release the locks of a killed process */
}

static void nothing(void)
{
}

/* W-051. The worker is stopped at a random place, goes on for some single instructions, and is killed there. */
static void a_worker_that_is_killed_at_any_instruction_leaves_the_table_sound(void **state)
{
    (void)state;
    needs_robust_locks();
    if (getenv("UNDER_VALGRIND"))
        skip(); /* single steps would go through valgrind's own code */
    for (int i = 0; i < 300; i++) {
        pid_t pid = other_worker(nothing, change_something);
        bool traced = ptrace(PTRACE_ATTACH, pid, NULL, NULL) == 0 && waitpid(pid, NULL, 0) == pid;
        for (uint32_t steps = below(100); traced && steps > 0; steps--)
            traced = ptrace(PTRACE_SINGLESTEP, pid, NULL, NULL) == 0 && waitpid(pid, NULL, 0) == pid;
        kill_worker(pid);
        assert_sound();
        change_something();
    }
}

static void hold_the_lock(void)
{
    assert_always(shared_table_lock(table));
}

static void a_worker_that_hangs_with_the_lock_is_waited_for_once(void **state)
{
    (void)state;
    needs_robust_locks();
    pid_t pid = other_worker(hold_the_lock, NULL);
    uint64_t since_us = clock_now_us();
    for (int i = 0; i < 1000; i++)
        assert_false(shared_table_lock(table));
    assert_true(clock_now_us() - since_us < 25000000); /* half of what waiting each time would take */
    assert_int_equal(metrics.value[METRIC_SHARED_LOCK_FAILURES], 1000);
    kill_worker(pid);
    assert_sound();
}

static void the_first_worker_decides_the_size(void **state)
{
    (void)state;
    struct shared_table *second = shared_table_open(&memory, SHARED_CLIENTS, (size_t)4 * TABLE_BYTES, NULL);
    assert_non_null(second);
    assert_int_equal(shared_table_free_bytes(second), all_free);
    shared_table_close(second);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(random_changes_keep_the_table_sound),
        TEST(bytes_come_back_as_they_were_appended),
        TEST(a_full_table_gives_up_expired_records_and_evicts_only_when_asked),
        TEST(a_worker_that_is_killed_at_any_instruction_leaves_the_table_sound),
        TEST(a_worker_that_hangs_with_the_lock_is_waited_for_once),
        TEST(the_first_worker_decides_the_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
