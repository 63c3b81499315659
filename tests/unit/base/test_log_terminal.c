/* test_log_terminal.c: the log shares its terminal with other programs, such as IEx under `beamgate run`. */
#define _GNU_SOURCE /* posix_openpt, syscall */
#include "unit.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/log.h"
#include "linux_only.h"

static int master = -1, terminal = -1;
static unsigned refusals; /* how many further writes to a terminal are refused */

/* Linux refuses a write that must not block while another process is inside its own write to that terminal, although
 * there is room. A test cannot hold another process there, so this replacement gives the kernel's answer. */
ssize_t write(int fd, const void *buf, size_t n)
{
    if (refusals == 0 || !isatty(fd))
        return syscall(SYS_write, fd, buf, n);
    refusals--;
    errno = EAGAIN;
    return -1;
}

static int open_terminal(void **state)
{
    (void)state;
    master = posix_openpt(O_RDWR | O_NOCTTY);
    assert_true(master >= 0 && grantpt(master) == 0 && unlockpt(master) == 0);
    terminal = open(ptsname(master), O_RDWR | O_NOCTTY);
    assert_true(terminal >= 0);
    log_open(terminal);
    return 0;
}

static int close_terminal(void **state)
{
    (void)state;
    refusals = 0;
    log_open(2);
    return close(terminal) | close(master);
}

/* Logs a last line, and returns all that the terminal has shown. */
static const char *shown_text(void)
{
    static char text[4096];
    size_t len = 0;
    refusals = 0;
    log_info("test", "last", "");
    memset(text, 0, sizeof(text));
    while (!strstr(text, "msg=\"last\"")) {
        ssize_t got = read(master, text + len, sizeof(text) - 1 - len);
        assert_always(got > 0);
        len += (size_t)got;
    }
    return text;
}

static void a_line_outlasts_the_write_of_another_process(void **state)
{
    (void)state;
    skip_unless_linux("only Linux refuses such a write");
    refusals = 1;
    log_info("test", "beside", "");
    const char *text = shown_text();
    assert_non_null(strstr(text, "msg=\"beside\""));
    assert_null(strstr(text, "lines lost"));
}

static void a_terminal_that_stays_busy_is_given_up(void **state)
{
    (void)state;
    refusals = UINT32_MAX;
    log_info("test", "beside", "");
    assert_non_null(strstr(shown_text(), "msg=\"lines lost\" lines=1 "));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_line_outlasts_the_write_of_another_process, open_terminal, close_terminal),
        cmocka_unit_test_setup_teardown(a_terminal_that_stays_busy_is_given_up, open_terminal, close_terminal),
    };
    return cmocka_run_group_tests_name("log_terminal", tests, NULL, NULL);
}
