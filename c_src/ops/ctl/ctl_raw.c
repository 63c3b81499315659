/* ctl_raw.c: see ctl_raw.h. It is a file of its own, because jansson and codec/json/json.h use the same names. */
#include "ctl_raw.h"

#include "codec/json/json.h"

bool ctl_raw_read_row(struct slice line, struct ctl_raw_row *row)
{
    struct json_reader reader = json_reader(line);
    struct slice object;
    if (json_value(&reader, &json_limits_checked, &object, NULL) != BG_OK || json_kind(object) != JSON_OBJECT)
        return false;
    row->whole = json_member(object, SLICE_LIT("row"));
    if (json_kind(row->whole) != JSON_OBJECT)
        return false;
    row->has_failed = json_kind(json_member(row->whole, SLICE_LIT("success"))) == JSON_FALSE;
    row->result = row->has_failed ? SLICE_NONE : json_member(row->whole, SLICE_LIT("result"));
    row->error = json_member(row->whole, SLICE_LIT("error"));
    row->reason = json_member(row->whole, SLICE_LIT("reason"));
    return true;
}
