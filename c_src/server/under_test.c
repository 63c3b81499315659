/* under_test.c: see under_test.h. */
#include "under_test.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"
#include "cluster/otp/remote_call.h"
#include "config/config_json.h"
#include "functions/request/request_id.h"
#include "server/server.h"

bool is_under_test(void)
{
    return slice_is(slice_optional(getenv("BEAMGATE_UNDER_TEST")), "1");
}

/* The calls of a request have the gateway as their owner, and the request as their tag. */
static struct slice request_id_of_call(void *gateway, const void *owner, uint64_t tag)
{
    return owner == gateway ? request_id_find(gateway, tag) : SLICE_LIT("");
}

void under_test_wrap_calls(struct remote_calls *calls, struct gateway *gateway)
{
    log_info("server", "all calls go through Beamgate.Test", "variable=%s", "BEAMGATE_UNDER_TEST");
    remote_calls_wrap(calls, (struct call_wrapper){"Elixir.Beamgate.Test.Callers", request_id_of_call, gateway});
}

int under_test_print_file(const char *path)
{
    struct config_report report;
    struct buf json;
    config_report_init(&report);
    buf_init(&json, 0);
    bool is_read = config_json_read(path, &json, &report);
    const struct buf *output = is_read ? &json : &report.text;
    bool is_printed = fwrite(output->data, 1, output->len, stdout) == output->len && fflush(stdout) == 0;
    buf_fini(&json);
    config_report_fini(&report);
    return is_read && is_printed ? EXIT_STOPPED : EXIT_BADCONF;
}
