#include "admin/files.h"

#include <stdio.h>
#include <string.h>

#include "admin/http.h"
#include "base/pool.h"

const char *admin_file_text(const char *path)
{
    const struct admin_file *file = admin_files;

    while (file->path != NULL && strcmp(file->path, path) != 0)
        file++;
    return file->text;
}

static const char *media_type(const char *suffix)
{
    if (strcmp(suffix, ".html") == 0)
        return "text/html; charset=utf-8";
    if (strcmp(suffix, ".css") == 0)
        return "text/css; charset=utf-8";
    return strcmp(suffix, ".svg") == 0 ? "image/svg+xml" : "text/javascript; charset=utf-8";
}

bool admin_file_serve(struct http_request *req)
{
    char path[sizeof("web") + HTTP_PATH_MAX];

    snprintf(path, sizeof(path), "web%s", strcmp(req->path, "/") == 0 ? "/index.html" : req->path);
    const char *text = admin_file_text(path);
    if (text == NULL || (strcmp(req->method, "GET") != 0 && strcmp(req->method, "HEAD") != 0))
        return false;
    http_reply(req, 200, media_type(strrchr(path, '.')), mem_strdup(text));
    return true;
}
