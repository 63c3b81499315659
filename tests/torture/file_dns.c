/*
 * file_dns.c: a name server in a file, for tests that cannot have namespaces. With LD_PRELOAD, getaddrinfo() answers
 * for the name pods.test with the addresses in the file that FILE_DNS names. An empty file is an unknown name, and a
 * missing file is a name server that fails. Each lookup appends a byte to the file that FILE_DNS_LOG names.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

typedef int resolve_fn(const char *host, const char *service, const struct addrinfo *wanted, struct addrinfo **found);

static void note_lookup(void)
{
    const char *path = getenv("FILE_DNS_LOG");
    FILE *log = path ? fopen(path, "ae") : NULL;
    if (!log)
        return;
    (void)fputc('.', log);
    (void)fclose(log);
}

/* glibc frees each entry of a list by itself, so its lists can be joined. */
static int resolve_each(resolve_fn *resolve, FILE *addresses, const struct addrinfo *wanted, struct addrinfo **found)
{
    struct addrinfo **end = found;
    char address[64];
    *found = NULL;
    while (fscanf(addresses, "%63s", address) == 1 && resolve(address, NULL, wanted, end) == 0)
        while (*end)
            end = &(*end)->ai_next;
    return *found ? 0 : EAI_NONAME;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's own names are reserved. */
int getaddrinfo(const char *host, const char *service, const struct addrinfo *wanted, struct addrinfo **found)
{
    resolve_fn *resolve = NULL;
    *(void **)&resolve = dlsym(RTLD_NEXT, "getaddrinfo");
    const char *path = getenv("FILE_DNS");
    if (!path || !host || strcmp(host, "pods.test") != 0)
        return resolve(host, service, wanted, found);
    note_lookup();
    FILE *addresses = fopen(path, "re");
    if (!addresses)
        return EAI_AGAIN;
    const int result = resolve_each(resolve, addresses, wanted, found);
    (void)fclose(addresses);
    return result;
}
