/* An S3 target's credentials, from a file in the format of ~/.aws/credentials. */

#include "backup/target/internal.h"

#include <stdlib.h>

#include "base/ini.h"
#include "base/text.h"
#include "io/whole_file.h"

enum { FILE_MAX = 64 << 10 };

/* The texts point into the file. */
struct profile {
    const char *name, *access_key, *secret_key;
    bool has_token;
};

static int unusable(const char *path, const char *why, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "bad_credentials", "cannot use the credentials in %.200s", path);
    problem_why(p, "%s", why);
    problem_action(p, "give it two lines: aws_access_key_id = … and aws_secret_access_key = …");
    return -1;
}

static void profile_take(struct profile *profile, const struct ini *ini)
{
    if (strcmp(ini->key, "aws_access_key_id") == 0)
        profile->access_key = ini->value;
    else if (strcmp(ini->key, "aws_secret_access_key") == 0)
        profile->secret_key = ini->value;
    else if (strcmp(ini->key, "aws_session_token") == 0)
        profile->has_token = ini->value[0] != '\0';
}

int backup_credentials_parse(char *text, size_t len, const char *path,
                             struct backup_credentials *out, struct problem *p)
{
    struct profile chosen = {0};
    bool has_several = false;
    struct ini ini;

    ini_init(&ini, text, len);
    while (ini_next(&ini) == INI_PAIR) {
        if (chosen.name != NULL && strcmp(chosen.name, ini.section) != 0) {
            has_several = true;
            if (strcmp(ini.section, "default") != 0)
                continue;
            chosen = (struct profile){0};
        }
        chosen.name = ini.section;
        profile_take(&chosen, &ini);
    }
    if (ini.why != NULL) {
        unusable(path, ini.why, p);
        if (ini.line > 0)
            problem_why(p, "line %u: %s", ini.line, ini.why);
        return -1;
    }
    if (has_several && strcmp(chosen.name, "default") != 0)
        return unusable(path, "it has several profiles, and none is [default]", p);
    if (chosen.has_token)
        return unusable(path, "it has a session token, and temporary keys are not supported", p);
    if (!is_given(chosen.access_key) || !is_given(chosen.secret_key))
        return unusable(path, "it lacks the access key or the secret key", p);
    if (!str_copy(out->access_key, sizeof(out->access_key), chosen.access_key) ||
        !str_copy(out->secret_key, sizeof(out->secret_key), chosen.secret_key))
        return unusable(path, "a key is longer than 128 bytes", p);
    return 0;
}

int backup_credentials_read(const char *path, struct backup_credentials *out, struct problem *p)
{
    char *text;
    size_t len;
    const int error = whole_file_read(path, FILE_MAX, &text, &len);

    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot read %.200s: %s", path,
                           strerror(-error));
    const int result = backup_credentials_parse(text, len, path, out, p);
    explicit_bzero(text, len);
    free(text);
    return result;
}
