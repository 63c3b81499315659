/* fuzz_iso8601.c: a timestamp that is accepted is the moment that libc makes of its fields. */
#define _GNU_SOURCE /* timegm */
#include "fuzz.h"

#include <time.h>

#include "codec/term/iso8601.h"

/* timegm() carries a field that is out of its range over to the next one. */
static int64_t unix_seconds(const struct date_time *dt)
{
    struct tm tm = {.tm_year = (int)dt->year - 1900, .tm_mon = dt->month - 1, .tm_mday = dt->day};
    tm.tm_hour = dt->hour;
    tm.tm_min = dt->minute;
    tm.tm_sec = dt->second;
    const int64_t seconds = timegm(&tm);
    assert_always(tm.tm_mon == dt->month - 1 && tm.tm_mday == dt->day && tm.tm_min == dt->minute);
    return seconds - dt->offset_s;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct date_time dt, strict;
    const bool has_seconds = iso8601_parse(slice_make(data, size), SECONDS_REQUIRED, &strict) == NULL;
    if (iso8601_parse(slice_make(data, size), SECONDS_OPTIONAL, &dt) != NULL) {
        assert_always(!has_seconds);
        return 0;
    }
    const int64_t moment = unix_seconds(&dt);
    assert_always(has_seconds ? unix_seconds(&strict) == moment : dt.second == 0 && dt.precision == 0);
    if (date_time_to_utc(&dt))
        assert_always(unix_seconds(&dt) == moment);
    return 0;
}
