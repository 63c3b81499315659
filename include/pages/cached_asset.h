/* cached_asset.h: an answer in the cache of assets, as operators see it. */
#ifndef BEAMGATE_CACHED_ASSET_H
#define BEAMGATE_CACHED_ASSET_H

#include "base/base.h"

struct cached_asset {
    struct slice url, encoding; /* valid until the loop turns */
    uint32_t application;       /* index in the configuration */
    uint64_t number;            /* which tells the variants of a URL apart */
    uint64_t bytes, hits, age_ms;
};

#endif
