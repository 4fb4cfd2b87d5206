/*
 * Masks secrets by their form, in text that is about to be logged or shown. People type secrets into
 * the wrong argument, so no field can be trusted to have none. It finds these, percent-encoded or not:
 *
 *   API tokens                  skerry_HEX, skerry_host_N_HEX
 *   join tokens                 skerry1. to skerry3., then base64url
 *   NVMe secrets                DHHC-1:0N:BASE64
 *   backup and recovery keys    72 hexadecimal digits, give or take a few
 *   S3 secrets                  40 random characters of base64
 *   32-byte keys in base64      as the manual makes disk keys
 *   in URLs                     the password, and the signature of a presigned one
 *
 * 64 hexadecimal digits stay: they are mostly a hash, as in a fingerprint or the name of an S3 object.
 */

#ifndef BASE_REDACT_H
#define BASE_REDACT_H

#include <stdbool.h>

/* Replaces each secret with up to three asterisks, so the text never grows. Takes linear time. */
void redact(char *text);

/* A wider test, for text that can be left out at little cost: has it 32 or more hexadecimal digits
 * in a row, or as many random characters? */
bool redact_may_have_key(const char *text);

#endif /* BASE_REDACT_H */
