/*
 * Checks the index pages of a store that is inspected offline, and reports their damage. It
 * loads the catalog and the space map as startup does, and then walks the object tree.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "store/inspect/inspect_internal.h"
#include "store/index/lookup.h"
#include "store/paged/full_scan.h"
#include "store/paged/pages.h"
#include "store/paged/trees.h"

/* A finding's place is a block of the disk, so one of the log device goes into the text. */
static void find_page(struct inspect *in, enum inspect_code code, uint64_t slot, const char *text)
{
    if (slot < PAGES_LOGDEV_FIRST)
        inspect_find(in, code, slot, "%s", text);
    else
        inspect_find(in, code, INSPECT_NO_PLACE, "at block %" PRIu64 " of the log device, %s",
                     slot - PAGES_LOGDEV_FIRST, text);
}

static void find_degraded(struct inspect *in, const struct tree_address *a)
{
    const bool is_first_good =
        pages_read_now(in->s, in->slots, a->slot) == 0 && tree_address_matches(a, in->slots);

    find_page(in, INSPECT_PAGE_DEGRADED, is_first_good ? a->mirror : a->slot,
              "one of the two copies of an index page is damaged. A node reads the other, and "
              "rewrites the page once it finds the damage");
}

static void find_bad_page(struct inspect *in, enum tree_id tree, const struct tree_damage *d)
{
    if (tree == TREE_CATALOG)
        find_page(
            in, INSPECT_CATALOG_LOST, d->address.slot,
            "both copies of a page of the index's catalog are damaged. A start refuses the disk");
    else if (key_kind(&d->first) == KEY_MARKER)
        find_page(in, INSPECT_MARKERS_LOST, d->address.slot,
                  "an index page that lists the objects of images is damaged. No data is lost, but "
                  "listing those images takes longer");
    else
        find_page(in, INSPECT_PAGE_LOST, d->address.slot,
                  "an index page is damaged, so the objects that it described cannot be found. A "
                  "node serves the rest, and repairs them if other disks have them");
}

static void find_damage(struct inspect *in, enum tree_id tree)
{
    for (const struct tree_damage *d = NULL;
         (d = tree_next_damage(in->s->trees[tree], d)) != NULL;) {
        if (d->state == TREE_DEGRADED)
            find_degraded(in, &d->address);
        else if (d->state == TREE_BAD)
            find_bad_page(in, tree, d);
    }
}

bool inspect_load_checkpoint(struct inspect *in)
{
    struct store *s = in->s;
    struct tree_seek seek = {.is_blocking = true, .is_background = true};

    if (trees_load_roots(s) < 0) {
        find_page(in, INSPECT_CATALOG_LOST, s->checkpoint.address.slot,
                  "both copies of the index's checkpoint are damaged. A start refuses the disk");
        return false;
    }
    if (s->checkpoint.is_wanted)
        find_degraded(in, &s->checkpoint.address);

    const int result = trees_load_catalog(s, &seek);
    find_damage(in, TREE_CATALOG);
    if (result < 0 && in->report.counts[INSPECT_CATALOG_LOST] == 0)
        inspect_find(in, INSPECT_CATALOG_LOST, INSPECT_NO_PLACE,
                     "the index's catalog has valid checksums, but impossible contents. A start "
                     "refuses the disk");
    in->report.checkpoint_cut = s->checkpoint.cut;
    in->report.checkpoint_published = s->checkpoint.published;
    in->report.tree_height = s->checkpoint.roots[TREE_OBJECTS].height;
    return result == 0;
}

/* ---- The space map ---- */

static void on_bad_row(void *arg, uint64_t slot)
{
    find_page(arg, INSPECT_SPACE_DAMAGED, slot,
              "a page of the space map is damaged. No data is lost");
}

static bool check_space(struct inspect *in)
{
    struct store_status status = {0};

    if (space_load_now(in->s, on_bad_row, in) < 0) {
        inspect_find(
            in, INSPECT_SLOT_SHARED, INSPECT_NO_PLACE,
            "the index contradicts the log about which blocks are used. A start refuses the disk");
        return false;
    }
    space_status(in->s, &status);
    if (space_needs_checkpoint(in->s))
        inspect_find(in, INSPECT_SPACE_REBUILT, INSPECT_NO_PLACE,
                     "the next start rebuilds the space map, for which it reads the whole index");
    else if (status.doubtful_bytes > 0)
        inspect_find(in, INSPECT_SPACE_IN_DOUBT, INSPECT_NO_PLACE,
                     "%" PRIu64 " bytes count as used because of damage to the space map; skerry "
                     "store rebuild frees them",
                     status.doubtful_bytes);
    return true;
}

/* ---- The object tree ---- */

/* What a start takes on trust. NULL: it holds. */
static const char *entry_fault(struct store *s, const struct tree_item *entry, uint64_t *slots)
{
    const struct store_id id = key_id(&entry->key);
    struct tree_key key;
    struct layout l;

    if (!inspect_entry_key(s, &id, &key) || tree_key_compare(&key, &entry->key) != 0)
        return "is not where a look-up searches for it";
    if (index_hides(s, &id))
        return NULL;
    entry_decode(entry->value, &l);
    for (uint32_t b = 0; b < l.count; b++) {
        *slots += slot_is_real(l.slots[b]);
        if (slot_is_real(l.slots[b]) && !slots_is_used(&s->slots, l.slots[b]))
            return "has a block that counts as free: run skerry store rebuild before a node "
                   "overwrites it";
    }
    return NULL;
}

/* Returns the slots of its entries that nothing hides. */
static uint64_t check_leaf(struct inspect *in, uint64_t slot, const struct tree_page *leaf)
{
    char text[INSPECT_TEXT_MAX];
    uint64_t slots = 0;

    for (uint32_t i = 0; i < leaf->count; i++) {
        const struct tree_item item = tree_page_item(leaf, i);
        const char *fault =
            key_kind(&item.key) == KEY_ENTRY ? entry_fault(in->s, &item, &slots) : NULL;
        if (fault == NULL)
            continue;
        const struct store_id id = key_id(&item.key);
        snprintf(text, sizeof(text), "object %" PRIu64 "/%" PRIu64 " %s", id.image, id.object,
                 fault);
        find_page(in, INSPECT_ENTRY_CONTRADICTS, slot, text);
    }
    return slots;
}

/* Including those of lost objects. */
static uint64_t paged_out_slots(const struct store *s)
{
    uint64_t slots = 0;

    list_for_each (root, &s->usage->all_roots) {
        list_for_each (l, &container_of(root, struct root_use, in_all)->images)
            slots += container_of(l, struct image_use, in_root)->tallies[TALLY_PAGED_OUT].slots;
    }
    return slots;
}

static void check_tree(struct inspect *in)
{
    struct full_scan *scan = full_scan_new(in->s, NULL);
    const struct tree_page *leaf;
    struct tree_address address;
    uint64_t slots = 0;

    for (int result; (result = full_scan_next(scan, &address, &leaf)) > 0;) {
        if (result == FULL_SCAN_LEAF)
            slots += check_leaf(in, address.slot, leaf);
        else
            in->report.pages_checked++;
    }
    full_scan_free(scan);
    if (slots > paged_out_slots(in->s))
        inspect_find(in, INSPECT_ENTRY_CONTRADICTS, INSPECT_NO_PLACE,
                     "the objects in the tree have %" PRIu64
                     " blocks, but the catalog counts %" PRIu64,
                     slots, paged_out_slots(in->s));
}

void inspect_check_pages(struct inspect *in)
{
    if (check_space(in) && !in->config.skips_tree)
        check_tree(in);
    find_damage(in, TREE_OBJECTS);
    if (unknown_count(in->s) > 0)
        inspect_find(in, INSPECT_RANGES_UNKNOWN, INSPECT_NO_PLACE,
                     "objects in %" PRIu64 " ranges were lost with an index page, and are not yet "
                     "repaired from other disks",
                     unknown_count(in->s));
}
