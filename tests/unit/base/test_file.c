/* test_file.c: files and pipes are read whole, up to a bound. */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/file.h"

enum { SIZE = 10000 };
static char content[SIZE];

static void expect(const char *path, size_t max, int code, const char *reason)
{
    struct buf b = {0};
    struct err e = {0};
    assert_int_equal(file_read(path, max, &b, NULL, &e), code);
    assert_string_equal(e.text, reason);
    if (code == BG_OK)
        assert_true(slice_eq(buf_slice(&b), slice_make(content, SIZE)));
    file_wipe(&b);
    assert_null(b.data);
}

static void a_file_is_read_up_to_its_bound(void **state)
{
    (void)state;
    char path[] = "/tmp/beamgate-file-XXXXXX";
    int fd = mkstemp(path);
    assert_int_equal(write(fd, content, SIZE), SIZE);
    close(fd);
    expect(path, SIZE, BG_OK, "");
    expect(path, SIZE - 1, BG_ELIMIT, "it is larger than 9999 bytes");
    unlink(path);
    expect(path, SIZE, BG_EGONE, "No such file or directory");
    expect("/", SIZE, BG_ESYS, "Is a directory");
    expect("/dev/zero", SIZE, BG_ELIMIT, "it is larger than 10000 bytes");
}

static void a_pipe_is_read_to_its_end(void **state)
{
    (void)state;
    int ends[2];
    char path[32];
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(write(ends[1], content, SIZE), SIZE);
    close(ends[1]);
    snprintf(path, sizeof(path), "/dev/fd/%d", ends[0]);
    expect(path, SIZE, BG_OK, "");
    close(ends[0]);
}

static void a_set_keeps_what_was_read_first(void **state)
{
    (void)state;
    char path[] = "/tmp/beamgate-file-XXXXXX";
    struct file_set set = {0};
    struct buf b = {0};
    struct stat st;
    struct err e;
    int fd = mkstemp(path);
    assert_int_equal(write(fd, content, SIZE), SIZE);
    close(fd);
    file_use_set(&set);
    assert_int_equal(file_access(path, R_OK), 0);
    expect(path, SIZE, BG_OK, "");
    unlink(path);
    assert_int_equal(file_access(path, R_OK), 0);
    expect(path, SIZE, BG_OK, "");
    expect(path, SIZE - 1, BG_ELIMIT, "it is larger than 9999 bytes");
    assert_int_equal(file_read(path, SIZE, &b, &st, &e), BG_OK);
    assert_int_equal(st.st_mode, S_IFREG | 0600);
    file_wipe(&b);
    assert_int_equal(file_read_disk(path, SIZE, &b, NULL, &e), BG_EGONE);
    for (size_t len = 0; len < set.files.len; len++)
        assert_null(file_set_find(slice_make(set.files.data, len), path).ptr);

    struct file_set later = {.earlier = buf_slice(&set.files)};
    file_use_set(&later);
    expect(path, SIZE, BG_EGONE, "No such file or directory");
    assert_int_equal(file_access(path, R_OK), -1);
    file_use_set(NULL);
    file_wipe(&set.files);
}

static void a_pipe_that_has_run_dry_gives_what_it_gave(void **state)
{
    (void)state;
    int ends[2];
    char path[32];
    struct file_set set = {0};
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(write(ends[1], content, SIZE), SIZE);
    close(ends[1]);
    snprintf(path, sizeof(path), "/dev/fd/%d", ends[0]);
    file_use_set(&set);
    expect(path, SIZE, BG_OK, "");
    struct file_set later = {.earlier = buf_slice(&set.files)};
    file_use_set(&later);
    expect(path, SIZE, BG_OK, "");
    file_use_set(NULL);
    assert_int_equal(file_set_find(buf_slice(&later.files), path).len, SIZE);
    file_wipe(&set.files);
    file_wipe(&later.files);
    close(ends[0]);
}

int main(void)
{
    for (size_t i = 0; i < SIZE; i++)
        content[i] = (char)(i % 127);
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_file_is_read_up_to_its_bound),
                                       cmocka_unit_test(a_pipe_is_read_to_its_end),
                                       cmocka_unit_test(a_set_keeps_what_was_read_first),
                                       cmocka_unit_test(a_pipe_that_has_run_dry_gives_what_it_gave)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
