/*
 * shared_memory.c: maps the workers' shared file, and tracks which of them live. The lock on byte 0 guards the header,
 * and that on byte N shows member N.
 */
#include "base/shared_memory.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/map.h"
#include "system/system.h"

/* Raise LAYOUT whenever the contents of a region change their form or meaning. Old and new workers then use different
 * parts of the file during an upgrade. */
enum { LAYOUT = 0, REGIONS_PER_LAYOUT = 16 };

struct header {
    uint64_t hash_key[2];
    uint64_t last_member;
    uint64_t size[SHARED_REGIONS]; /* 0 until the region is filled */
};

static off_t offset_of(unsigned region)
{
    return (off_t)(SHARED_REGION_BYTES * (LAYOUT * REGIONS_PER_LAYOUT + region));
}

static struct flock byte_lock(short type, uint32_t byte)
{
    return (struct flock){.l_type = type, .l_whence = SEEK_SET, .l_start = offset_of(SHARED_HEADER) + byte, .l_len = 1};
}

static bool set_lock(int fd, short type, uint32_t byte)
{
    struct flock lock = byte_lock(type, byte);
    int rc = 0;
    do
        rc = fcntl(fd, F_SETLKW, &lock);
    while (rc < 0 && errno == EINTR);
    return rc == 0;
}

/* Takes the header's lock and reads the header. The lock is released by end(), also after a failure. */
static bool begin(int fd, struct header *h)
{
    struct stat st;
    off_t size = offset_of(SHARED_REGIONS);
    return set_lock(fd, F_WRLCK, 0) && fstat(fd, &st) == 0 && (st.st_size >= size || ftruncate(fd, size) == 0) &&
           pread(fd, h, sizeof(*h), offset_of(SHARED_HEADER)) == (ssize_t)sizeof(*h);
}

/* wanted is the size of the region that was to be mapped, or 0. */
static int end(int fd, const struct header *h, bool ok, size_t wanted, struct err *e)
{
    ok = ok && pwrite(fd, h, sizeof(*h), offset_of(SHARED_HEADER)) == (ssize_t)sizeof(*h);
    int why = errno;
    if (set_lock(fd, F_UNLCK, 0) && ok)
        return BG_OK;
    if (why == EFBIG)
        return err_set(e, BG_ESYS, 0, "shared memory is a sparse file of %llu GiB; raise ulimit -f or LimitFSIZE",
                       (unsigned long long)offset_of(SHARED_REGIONS) >> 30);
    if (why == ENOMEM && wanted)
        return err_set(e, BG_ESYS, 0, "no address space for %zu MiB more of shared memory; raise ulimit -v or LimitAS",
                       (wanted + (1 << 20) - 1) >> 20);
    return err_set(e, BG_ESYS, 0, "shared memory cannot be used: %s", strerror(why));
}

int shared_memory_open(struct shared_memory *m, int fd, struct metrics *metrics, struct err *e)
{
    struct header h = {0};
    bool ok = begin(fd, &h);
    if (h.last_member++ == 0)
        random_bytes(h.hash_key, sizeof(h.hash_key));
    *m = (struct shared_memory){fd, (uint32_t)h.last_member, {h.hash_key[0], h.hash_key[1]}, metrics};
    return end(fd, &h, ok && set_lock(fd, F_WRLCK, m->member), 0, e);
}

struct shared_memory shared_memory_alone(struct metrics *metrics)
{
    struct shared_memory m = {.fd = -1, .member = 1, .metrics = metrics};
    random_bytes(m.hash_key, sizeof(m.hash_key));
    return m;
}

static void *map_alone(size_t size, shared_init_fn *init, struct err *e)
{
    void *region = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (region == MAP_FAILED) {
        err_set(e, BG_ESYS, 0, "no address space for a table");
        return NULL;
    }
    init(region, size);
    return region;
}

void *shared_memory_map(const struct shared_memory *m, enum shared_region which, size_t *size, shared_init_fn *init,
                        struct err *e)
{
    struct header h = {0};
    void *region = MAP_FAILED;
    assert_always(*size <= SHARED_REGION_BYTES);
    if (m->fd < 0)
        return map_alone(*size, init, e);
    if (begin(m->fd, &h)) {
        *size = h.size[which] ? (size_t)h.size[which] : *size;
        region = mmap(NULL, *size, PROT_READ | PROT_WRITE, MAP_SHARED, m->fd, offset_of(which));
    }
    if (region != MAP_FAILED) /* A core dump would allocate every page of the sparse file (W-7500). */
        system_exclude_from_core(region, *size);
    if (region != MAP_FAILED && h.size[which] == 0)
        init(region, *size);
    h.size[which] = *size;
    if (end(m->fd, &h, region != MAP_FAILED, *size, e) == BG_OK)
        return region;
    if (region != MAP_FAILED)
        munmap(region, *size);
    return NULL;
}

size_t shared_memory_size(int fd, enum shared_region which)
{
    struct header h;
    return pread(fd, &h, sizeof(h), offset_of(SHARED_HEADER)) == (ssize_t)sizeof(h) ? (size_t)h.size[which] : 0;
}

bool shared_memory_is_alive(const struct shared_memory *m, uint32_t member)
{
    struct flock lock = byte_lock(F_WRLCK, member);
    return member == m->member || fcntl(m->fd, F_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
}

uint64_t shared_memory_hash(const struct shared_memory *m, uint64_t seed, struct slice bytes)
{
    const uint64_t key[2] = {m->hash_key[0] ^ seed, m->hash_key[1]};
    return hash_keyed(key, bytes.len ? bytes.ptr : "", bytes.len);
}
