#include "chaos/workload/resource.h"

#include <errno.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <unistd.h>

struct resource {
    _Atomic uint64_t key_hash; /* 0 in an unused entry */
    _Atomic uint32_t occupant;
    _Atomic uint64_t counter;
    _Atomic int64_t max_fence;
    struct {
        _Atomic uint64_t writes;
        _Atomic int64_t max_invoked_ns; /* among the accepted writers */
    } registers[2];                     /* plain and fenced */
};

struct resource_table {
    struct resource entries[RESOURCE_MAX_KEYS];
};

_Static_assert(ATOMIC_LLONG_LOCK_FREE == 2 && ATOMIC_INT_LOCK_FREE == 2,
               "only lock-free atomics work across processes");

int resource_table_create(void)
{
    int fd = memfd_create("redlock-chaos", MFD_CLOEXEC);

    if (fd >= 0 && ftruncate(fd, sizeof(struct resource_table)) != 0) {
        int error = errno;

        (void)close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

struct resource_table *resource_table_map(int fd)
{
    void *table =
        mmap(NULL, sizeof(struct resource_table), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    return table != MAP_FAILED ? table : NULL;
}

void resource_table_unmap(struct resource_table *table)
{
    if (table != NULL)
        (void)munmap(table, sizeof *table);
}

void resource_table_evict(struct resource_table *table, uint32_t worker)
{
    for (int i = 0; i < RESOURCE_MAX_KEYS; i++)
        (void)resource_leave(&table->entries[i], worker);
}

/* Return a nonzero FNV-1a hash. Collisions are negligible among a few hundred keys. */
static uint64_t hash_key(const char *key)
{
    uint64_t hash = UINT64_C(14695981039346656037);

    for (; *key != '\0'; key++)
        hash = (hash ^ (unsigned char)*key) * UINT64_C(1099511628211);
    return hash != 0 ? hash : 1;
}

struct resource *resource_find(struct resource_table *table, const char *key)
{
    uint64_t hash = hash_key(key);

    for (int i = 0; i < RESOURCE_MAX_KEYS; i++) {
        struct resource *resource = &table->entries[i];
        uint64_t found = 0;

        if (atomic_compare_exchange_strong(&resource->key_hash, &found, hash) || found == hash)
            return resource;
    }
    return NULL;
}

uint32_t resource_enter(struct resource *resource, uint32_t worker)
{
    uint32_t occupant = 0;

    (void)atomic_compare_exchange_strong(&resource->occupant, &occupant, worker);
    return occupant;
}

bool resource_leave(struct resource *resource, uint32_t worker)
{
    return atomic_compare_exchange_strong(&resource->occupant, &worker, 0);
}

uint64_t resource_read_counter(struct resource *resource)
{
    return atomic_load(&resource->counter);
}

bool resource_update_counter(struct resource *resource, uint64_t previous)
{
    return atomic_exchange(&resource->counter, previous + 1) == previous;
}

/* Raise *max to the value. Returns false if it is already higher. */
static bool raise_max(_Atomic int64_t *max, int64_t value)
{
    int64_t current = atomic_load(max);

    while (current < value && !atomic_compare_exchange_weak(max, &current, value))
        continue;
    return current <= value;
}

struct resource_write resource_write(struct resource *resource, bool fenced,
                                     const struct resource_writer *writer)
{
    _Atomic int64_t *max_invoked_ns = &resource->registers[fenced].max_invoked_ns;
    struct resource_write result;

    /* A writer publishes its time after its token, and others read the two in reverse order. With
     * correct tokens, a race can therefore never make a write both stale and accepted. */
    result.stale = atomic_load(max_invoked_ns) > writer->returned_ns;
    result.accepted = !fenced || raise_max(&resource->max_fence, writer->fence);
    result.sequence = atomic_fetch_add(&resource->registers[fenced].writes, 1) + 1;
    if (result.accepted)
        (void)raise_max(max_invoked_ns, writer->invoked_ns);
    return result;
}
