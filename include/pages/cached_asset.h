/* cached_asset.h: an answer in the cache of assets, as operators see it. */
#ifndef BEAMGATE_CACHED_ASSET_H
#define BEAMGATE_CACHED_ASSET_H

#include "base/base.h"

struct cached_asset {
    struct slice url; /* valid until the loop turns */
    uint64_t number;  /* which tells the variants of a URL apart */
    uint64_t bytes, hits, age_ms;
};

#endif
