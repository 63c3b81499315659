/* test_cpu_count.c: CPU quotas in trees that look like /sys/fs/cgroup. */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "c_src/server/workers/cpu_count.h"

enum { FILES_MAX = 8, PATH_BYTES = 128 };

/* files has pairs of a name and a content, and ends with NULL. A name without content is a directory. */
static uint32_t quota_of(const char *const *files)
{
    char root[] = "/tmp/beamgate-cgroup-XXXXXX", paths[FILES_MAX][PATH_BYTES];
    size_t n = 0;
    assert_non_null(mkdtemp(root));
    for (; files[2 * n]; n++) {
        snprintf(paths[n], PATH_BYTES, "%s/%s", root, files[2 * n]);
        FILE *f = files[2 * n + 1] ? fopen(paths[n], "w") : NULL;
        assert_true(f ? fputs(files[2 * n + 1], f) >= 0 && fclose(f) == 0 : mkdir(paths[n], 0700) == 0);
    }
    uint32_t cores = cpu_quota(paths[0], root);
    while (n > 0)
        assert_int_equal(remove(paths[--n]), 0);
    assert_int_equal(remove(root), 0);
    return cores;
}

#define QUOTA(membership, ...) quota_of((const char *const[]){"membership", membership, __VA_ARGS__, NULL})

static void a_quota_is_rounded_up(void **state)
{
    (void)state;
    assert_int_equal(QUOTA("0::/\n", "cpu.max", "250000 100000\n"), 3);
    assert_int_equal(QUOTA("0::/\n", "cpu.max", "200000 100000\n"), 2);
    assert_int_equal(QUOTA("0::/\n", "cpu.max", "10000 100000\n"), 1);
}

static void the_smallest_quota_of_the_ancestors_counts(void **state)
{
    (void)state;
    assert_int_equal(
        QUOTA("0::/a/b\n", "a", NULL, "a/b", NULL, "a/cpu.max", "200000 100000\n", "a/b/cpu.max", "400000 100000\n"),
        2);
}

static void a_container_of_version_1_sees_its_group_at_the_root(void **state)
{
    (void)state;
    assert_int_equal(QUOTA("5:memory:/docker/x\n4:cpu,cpuacct:/docker/x\n", "cpu,cpuacct", NULL,
                           "cpu,cpuacct/cpu.cfs_quota_us", "400000\n", "cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
                     4);
}

static void anything_else_is_no_quota(void **state)
{
    (void)state;
    assert_int_equal(QUOTA("0::/\n", "cpu.max", "max 100000\n"), UINT32_MAX);
    assert_int_equal(QUOTA("0::/\n", "cpu.max", "100000 0\n"), UINT32_MAX);
    assert_int_equal(QUOTA("1:cpu:/\n", "cpu", NULL, "cpu/cpu.cfs_quota_us", "-1\n"), UINT32_MAX);
    assert_int_equal(QUOTA("nonsense\n:\n", "cpu.max", "100000 100000\n"), UINT32_MAX);
    assert_int_equal(cpu_quota("/nonexistent", "/nonexistent"), UINT32_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_quota_is_rounded_up),
        cmocka_unit_test(the_smallest_quota_of_the_ancestors_counts),
        cmocka_unit_test(a_container_of_version_1_sees_its_group_at_the_root),
        cmocka_unit_test(anything_else_is_no_quota),
    };
    return cmocka_run_group_tests_name("cpu_count", tests, NULL, NULL);
}
