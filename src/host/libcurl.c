#include "host/libcurl.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"

struct libcurl libcurl;

/* `to` points to a pointer to a function. */
static bool libcurl_find(void *library, const char *name, void *to)
{
    void *found = dlsym(library, name);

    memcpy(to, &found, sizeof(found));
    return found != NULL;
}

static bool libcurl_open(const char *soname, char *why, size_t why_size)
{
    void *library = dlopen(soname, RTLD_NOW | RTLD_LOCAL);
    bool is_whole = library != NULL;

#define X(name) is_whole = is_whole && libcurl_find(library, "curl_" #name, &libcurl.name);
    LIBCURL_FUNCTIONS(X)
#undef X
    const CURLcode code = is_whole ? libcurl.global_init(CURL_GLOBAL_DEFAULT) : CURLE_FAILED_INIT;
    if (code == CURLE_OK)
        return true;
    const size_t len = strlen(why);
    snprintf(why + len, why_size - len, "%s%s", len > 0 ? "; " : "",
             is_whole ? libcurl.easy_strerror(code) : dlerror());
    if (library != NULL)
        dlclose(library);
    return false;
}

int libcurl_load(struct problem *p)
{
    /* Debian's build with GnuTLS comes first, since that library is loaded already. */
    static const char *const sonames[] = {"libcurl-gnutls.so.4", "libcurl.so.4"};
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static bool is_loaded;
    char why[PROBLEM_TEXT_MAX] = "";

    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < COUNT_OF(sonames) && !is_loaded; i++)
        is_loaded = libcurl_open(sonames[i], why, sizeof(why));
    const bool is_usable = is_loaded;
    pthread_mutex_unlock(&lock);
    if (is_usable)
        return 0;
    problem_set(p, PROBLEM_FAILED, "no_libcurl",
                "cannot load libcurl, which S3 backup targets and Kubernetes need");
    problem_why(p, "%s", why);
    problem_action(p, "install the package libcurl3-gnutls or libcurl4 (apt), or libcurl (dnf)");
    return -1;
}
