/*
 * iso8601.h: date and time texts as Elixir's DateTime.from_iso8601/1 and NaiveDateTime.from_iso8601/1 read them
 * (extended format), and the structs they become (E-114, E-115, E-130).
 */
#ifndef BEAMGATE_ISO8601_H
#define BEAMGATE_ISO8601_H

#include "base/buf.h"

struct date_time {
    int64_t year;
    int month, day, hour, minute, second;
    int microsecond;
    int precision; /* digits given of the fraction, 0..6 */
    bool has_offset;
    bool may_be_range; /* a minus follows the minutes, as in 09:00-17:00 */
    int offset_s;      /* seconds east of UTC */
};

/* Elixir requires the seconds, but a browser's inputs leave them out. */
enum iso8601_seconds { SECONDS_REQUIRED, SECONDS_OPTIONAL };

/* NULL when text is a date and time, with a sign before the year or without; else Elixir's reason: invalid_format,
 * invalid_date or invalid_time. The offset is optional here. */
const char *iso8601_parse(struct slice text, enum iso8601_seconds need, struct date_time *dt);
/* Moves dt to UTC by its offset. False when that leaves the years -9999 to 9999, the only ones of which Elixir has
 * dates. */
bool date_time_to_utc(struct date_time *dt) MUST_CHECK;
/* The UTC time so many microseconds after 1970 began. */
struct date_time date_time_at(int64_t wall_us);
/* Appends it as text with microseconds: 2026-01-02T03:04:05.123456Z. */
void iso8601_put(struct buf *out, const struct date_time *utc);
/* Appends %DateTime{} in UTC, or %NaiveDateTime{}. */
void term_put_datetime(struct buf *out, const struct date_time *utc);
void term_put_naive_datetime(struct buf *out, const struct date_time *dt);

#endif
