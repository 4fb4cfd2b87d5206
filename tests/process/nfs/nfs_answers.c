/*
 * nfs_answers PORT VOLUME OTHER: what RFC 1813 says that each procedure answers: its members, and
 * the error for what cannot be done. The volumes are empty.
 *
 * Its lists of errors are "a guide for the more common errors"; so REMOVE of a folder is ISDIR
 * here, and RENAME onto a folder that is not empty NOTEMPTY, as with Linux' own server. Where its
 * text names an error, it is that one.
 */

#include <string.h>

#include "nfs_client.h"

#include <nfsc/libnfs-raw-mount.h>

struct handle {
    u_int len;
    char bytes[NFS3_FHSIZE];
};

static struct client client;

static void keep(struct handle *h, const char *bytes, u_int len)
{
    expect(len > 0 && len <= sizeof(h->bytes));
    h->len = len;
    memcpy(h->bytes, bytes, len);
}

static nfs_fh3 fh(struct handle *h)
{
    return (nfs_fh3){{h->len, h->bytes}};
}

static diropargs3 name_in(struct handle *folder, const char *name)
{
    return (diropargs3){fh(folder), (char *)name};
}

/* ---- nfs_read(args) and so on: the call and its result, whose pointers are gone ---- */

#define PROCEDURE(name, NAME)                                                               \
    struct answer_##name {                                                                  \
        bool is_here;                                                                       \
        NAME##3res result;                                                                  \
    };                                                                                      \
    static void on_##name(struct rpc_context *rpc, int status, void *data, void *private)   \
    {                                                                                       \
        struct answer_##name *a = private;                                                  \
        (void)rpc;                                                                          \
        expect(status == RPC_STATUS_SUCCESS);                                               \
        a->result = *(const NAME##3res *)data;                                              \
        a->is_here = true;                                                                  \
    }                                                                                       \
    static NAME##3res call_##name(NAME##3args args)                                         \
    {                                                                                       \
        struct answer_##name a = {0};                                                       \
        nfs_client_wait(&client, rpc_nfs3_##name##_async(client.rpc, on_##name, &args, &a), \
                        &a.is_here);                                                        \
        return a.result;                                                                    \
    }

PROCEDURE(getattr, GETATTR)
PROCEDURE(setattr, SETATTR)
PROCEDURE(lookup, LOOKUP)
PROCEDURE(access, ACCESS)
PROCEDURE(readlink, READLINK)
PROCEDURE(read, READ)
PROCEDURE(write, WRITE)
PROCEDURE(create, CREATE)
PROCEDURE(mkdir, MKDIR)
PROCEDURE(symlink, SYMLINK)
PROCEDURE(mknod, MKNOD)
PROCEDURE(remove, REMOVE)
PROCEDURE(rmdir, RMDIR)
PROCEDURE(rename, RENAME)
PROCEDURE(link, LINK)
PROCEDURE(readdir, READDIR)
PROCEDURE(readdirplus, READDIRPLUS)
PROCEDURE(fsstat, FSSTAT)
PROCEDURE(fsinfo, FSINFO)
PROCEDURE(pathconf, PATHCONF)
PROCEDURE(commit, COMMIT)

/* ---- Handles outlive their answers ---- */

struct found {
    bool is_here;
    struct handle handle;
};

static void on_mount(struct rpc_context *rpc, int status, void *data, void *private)
{
    const mountres3 *r = data;
    struct found *f = private;

    (void)rpc;
    expect(status == RPC_STATUS_SUCCESS && r->fhs_status == MNT3_OK);
    keep(&f->handle, r->mountres3_u.mountinfo.fhandle.fhandle3_val,
         r->mountres3_u.mountinfo.fhandle.fhandle3_len);
    f->is_here = true;
}

static struct handle mount_volume(const char *path)
{
    struct found f = {0};

    nfs_client_wait(&client, rpc_mount3_mnt_async(client.rpc, on_mount, (char *)path, &f),
                    &f.is_here);
    return f.handle;
}

static void on_found(struct rpc_context *rpc, int status, void *data, void *private)
{
    const LOOKUP3res *r = data;
    struct found *f = private;

    (void)rpc;
    expect(status == RPC_STATUS_SUCCESS && r->status == NFS3_OK);
    keep(&f->handle, r->LOOKUP3res_u.resok.object.data.data_val,
         r->LOOKUP3res_u.resok.object.data.data_len);
    f->is_here = true;
}

static struct handle find(struct handle *folder, const char *name)
{
    LOOKUP3args args = {name_in(folder, name)};
    struct found f = {0};

    nfs_client_wait(&client, rpc_nfs3_lookup_async(client.rpc, on_found, &args, &f), &f.is_here);
    return f.handle;
}

/* ---- Members ---- */

static bool has_both(const wcc_data *w)
{
    return w->before.attributes_follow && w->after.attributes_follow;
}

/* CREATE3res and those like it. */
#define EXPECT_MADE(TYPE, result)                                   \
    do {                                                            \
        const TYPE r_ = (result);                                   \
        expect(r_.status == NFS3_OK);                               \
        expect(r_.TYPE##_u.resok.obj.handle_follows);               \
        expect(r_.TYPE##_u.resok.obj_attributes.attributes_follow); \
        expect(has_both(&r_.TYPE##_u.resok.dir_wcc));               \
    } while (0)

static void names_are_made_with_handle_and_attributes(struct handle *root)
{
    EXPECT_MADE(MKDIR3res, call_mkdir((MKDIR3args){.where = name_in(root, "folder")}));
    EXPECT_MADE(CREATE3res, call_create((CREATE3args){name_in(root, "file"), {.mode = GUARDED}}));
    EXPECT_MADE(SYMLINK3res, call_symlink((SYMLINK3args){name_in(root, "symlink"),
                                                         {.symlink_data = (char *)"folder/file"}}));
    EXPECT_MADE(MKNOD3res, call_mknod((MKNOD3args){name_in(root, "fifo"), {.type = NF3FIFO}}));
}

static void a_file_is_written_read_and_described(struct handle *root)
{
    struct handle h = find(root, "file");
    const fattr3 of_root =
        call_getattr((GETATTR3args){fh(root)}).GETATTR3res_u.resok.obj_attributes;

    const WRITE3res w = call_write((WRITE3args){fh(&h), 0, 5, UNSTABLE, {5, (char *)"hello"}});
    expect(w.status == NFS3_OK && has_both(&w.WRITE3res_u.resok.file_wcc));
    expect(w.WRITE3res_u.resok.count == 5 && w.WRITE3res_u.resok.committed == FILE_SYNC);
    const COMMIT3res c = call_commit((COMMIT3args){fh(&h), 0, 0});
    expect(c.status == NFS3_OK && has_both(&c.COMMIT3res_u.resok.file_wcc));
    expect(memcmp(c.COMMIT3res_u.resok.verf, w.WRITE3res_u.resok.verf, 8) == 0);

    const READ3res part = call_read((READ3args){fh(&h), 0, 4}),
                   rest = call_read((READ3args){fh(&h), 4, 100});
    const READ3res behind = call_read((READ3args){fh(&h), 100, 100}),
                   none = call_read((READ3args){fh(&h), 0, 0});
    expect(part.status == NFS3_OK && part.READ3res_u.resok.file_attributes.attributes_follow);
    expect(part.READ3res_u.resok.count == 4 && !part.READ3res_u.resok.eof);
    expect(rest.READ3res_u.resok.count == 1 && rest.READ3res_u.resok.eof);
    expect(behind.status == NFS3_OK && behind.READ3res_u.resok.count == 0 &&
           behind.READ3res_u.resok.eof);
    expect(none.status == NFS3_OK && none.READ3res_u.resok.count == 0 &&
           !none.READ3res_u.resok.eof);

    const GETATTR3res g = call_getattr((GETATTR3args){fh(&h)});
    const fattr3 a = g.GETATTR3res_u.resok.obj_attributes;
    expect(g.status == NFS3_OK && a.type == NF3REG && a.nlink == 1 && a.size == 5 && a.used > 0);
    expect(a.fsid == of_root.fsid && a.fileid != 0 && a.fileid != of_root.fileid);
    expect(a.mtime.seconds != 0 && a.ctime.seconds != 0 && a.atime.seconds != 0);

    const ACCESS3res x = call_access((ACCESS3args){fh(&h), 0x3f});
    expect(x.status == NFS3_OK && x.ACCESS3res_u.resok.obj_attributes.attributes_follow);
    expect((x.ACCESS3res_u.resok.access & 0x0d) == 0x0d); /* READ, MODIFY, EXTEND */
    expect((x.ACCESS3res_u.resok.access & 0x12) == 0);    /* LOOKUP, DELETE: of folders */
}

static void changes_have_attributes_before_and_after(struct handle *root)
{
    struct handle file = find(root, "file"), folder = find(root, "folder");
    SETATTR3args set = {.object = fh(&file)};

    set.new_attributes.mode.set_it = 1;
    set.new_attributes.mode.set_mode3_u.mode = 0600;
    const SETATTR3res s = call_setattr(set);
    expect(s.status == NFS3_OK && has_both(&s.SETATTR3res_u.resok.obj_wcc));
    const LINK3res l = call_link((LINK3args){fh(&file), name_in(&folder, "link")});
    expect(l.status == NFS3_OK && l.LINK3res_u.resok.file_attributes.attributes_follow);
    expect(l.LINK3res_u.resok.file_attributes.post_op_attr_u.attributes.nlink == 2);
    expect(has_both(&l.LINK3res_u.resok.linkdir_wcc));
    const RENAME3res m =
        call_rename((RENAME3args){name_in(&folder, "link"), name_in(root, "moved")});
    expect(m.status == NFS3_OK && has_both(&m.RENAME3res_u.resok.fromdir_wcc));
    expect(has_both(&m.RENAME3res_u.resok.todir_wcc));
    /* Two names of one file: nothing is done. */
    expect(call_rename((RENAME3args){name_in(root, "moved"), name_in(root, "file")}).status ==
           NFS3_OK);
    const REMOVE3res r = call_remove((REMOVE3args){name_in(root, "moved")});
    expect(r.status == NFS3_OK && has_both(&r.REMOVE3res_u.resok.dir_wcc));
    expect(call_mkdir((MKDIR3args){.where = name_in(root, "short")}).status == NFS3_OK);
    const RMDIR3res d = call_rmdir((RMDIR3args){name_in(root, "short")});
    expect(d.status == NFS3_OK && has_both(&d.RMDIR3res_u.resok.dir_wcc));
}

static void what_is_asked_of_folders_and_links_comes_with_attributes(struct handle *root)
{
    struct handle link = find(root, "symlink");

    const LOOKUP3res l = call_lookup((LOOKUP3args){name_in(root, "file")});
    expect(l.status == NFS3_OK && l.LOOKUP3res_u.resok.obj_attributes.attributes_follow);
    expect(l.LOOKUP3res_u.resok.dir_attributes.attributes_follow);
    const READLINK3res t = call_readlink((READLINK3args){fh(&link)});
    expect(t.status == NFS3_OK && t.READLINK3res_u.resok.symlink_attributes.attributes_follow);
    const READDIR3res d = call_readdir((READDIR3args){.dir = fh(root), .count = 4096});
    expect(d.status == NFS3_OK && d.READDIR3res_u.resok.dir_attributes.attributes_follow);
    expect(d.READDIR3res_u.resok.reply.entries != NULL && d.READDIR3res_u.resok.reply.eof);
    const READDIRPLUS3res p =
        call_readdirplus((READDIRPLUS3args){.dir = fh(root), .dircount = 4096, .maxcount = 8192});
    expect(p.status == NFS3_OK && p.READDIRPLUS3res_u.resok.dir_attributes.attributes_follow);
    expect(p.READDIRPLUS3res_u.resok.reply.entries != NULL && p.READDIRPLUS3res_u.resok.reply.eof);
}

static void the_file_system_is_described(struct handle *root)
{
    const FSSTAT3res s = call_fsstat((FSSTAT3args){fh(root)});
    const FSSTAT3resok *room = &s.FSSTAT3res_u.resok;
    expect(s.status == NFS3_OK && room->obj_attributes.attributes_follow);
    expect(room->tbytes >= room->fbytes && room->fbytes >= room->abytes && room->abytes > 0);
    expect(room->tfiles >= room->ffiles && room->ffiles >= room->afiles && room->afiles > 0);

    const FSINFO3res i = call_fsinfo((FSINFO3args){fh(root)});
    const FSINFO3resok *info = &i.FSINFO3res_u.resok;
    expect(i.status == NFS3_OK && info->obj_attributes.attributes_follow);
    expect(info->rtmax >= info->rtpref && info->rtpref % info->rtmult == 0 && info->rtmult > 0);
    expect(info->wtmax >= info->wtpref && info->wtpref % info->wtmult == 0 && info->wtmult > 0);
    expect(info->dtpref > 0 && info->maxfilesize > UINT32_MAX);
    expect(info->properties == (FSF3_LINK | FSF3_SYMLINK | FSF3_HOMOGENEOUS | FSF3_CANSETTIME));

    const PATHCONF3res p = call_pathconf((PATHCONF3args){fh(root)});
    const PATHCONF3resok *conf = &p.PATHCONF3res_u.resok;
    expect(p.status == NFS3_OK && conf->obj_attributes.attributes_follow);
    expect(conf->linkmax > 1 && conf->name_max == 255 && conf->no_trunc && conf->chown_restricted);
    expect(!conf->case_insensitive && conf->case_preserving);
}

/* ---- Errors ---- */

static nfsstat3 move(struct handle *from, const char *old, struct handle *to, const char *new)
{
    return call_rename((RENAME3args){name_in(from, old), name_in(to, new)}).status;
}

static void what_is_of_the_wrong_type_is_refused(struct handle *root)
{
    struct handle file = find(root, "file"), link = find(root, "symlink");
    const READ3res r = call_read((READ3args){fh(root), 0, 10});
    const WRITE3res w = call_write((WRITE3args){fh(root), 0, 1, FILE_SYNC, {1, (char *)"x"}});
    SETATTR3args cut = {.object = fh(root)};

    expect(r.status == NFS3ERR_INVAL && r.READ3res_u.resfail.file_attributes.attributes_follow);
    expect(w.status == NFS3ERR_INVAL && w.WRITE3res_u.resfail.file_wcc.after.attributes_follow);
    expect(call_read((READ3args){fh(&link), 0, 10}).status == NFS3ERR_INVAL);
    expect(call_readlink((READLINK3args){fh(&file)}).status == NFS3ERR_INVAL);
    cut.new_attributes.size.set_it = 1;
    expect(call_setattr(cut).status == NFS3ERR_INVAL);
    expect(call_lookup((LOOKUP3args){name_in(&file, "x")}).status == NFS3ERR_NOTDIR);
    expect(call_readdir((READDIR3args){.dir = fh(&file), .count = 4096}).status == NFS3ERR_NOTDIR);
    expect(call_rmdir((RMDIR3args){name_in(root, "file")}).status == NFS3ERR_NOTDIR);
    expect(call_remove((REMOVE3args){name_in(root, "folder")}).status == NFS3ERR_ISDIR);
    for (ftype3 type = NF3REG; type <= NF3LNK; type += type == NF3DIR ? 3 : 1)
        expect(call_mknod((MKNOD3args){name_in(root, "x"), {.type = type}}).status ==
               NFS3ERR_BADTYPE);
}

static void names_that_cannot_be_are_refused(struct handle *root)
{
    static char longest[257];
    struct handle folder = find(root, "folder");

    memset(longest, 'n', 256);
    const MKDIR3res there = call_mkdir((MKDIR3args){.where = name_in(root, "file")});
    expect(there.status == NFS3ERR_EXIST);
    expect(there.MKDIR3res_u.resfail.dir_wcc.after.attributes_follow);
    for (const char *dots = ".."; *dots != 0; dots++) {
        expect(call_mkdir((MKDIR3args){.where = name_in(root, dots)}).status == NFS3ERR_EXIST);
        expect(call_create((CREATE3args){name_in(root, dots), {.mode = UNCHECKED}}).status ==
               NFS3ERR_EXIST);
        expect(move(root, dots, root, "x") == NFS3ERR_INVAL);
        expect(move(root, "folder", root, dots) == NFS3ERR_INVAL);
    }
    expect(call_rmdir((RMDIR3args){name_in(root, ".")}).status == NFS3ERR_INVAL);
    expect(call_lookup((LOOKUP3args){name_in(root, longest)}).status == NFS3ERR_NAMETOOLONG);
    expect(call_mkdir((MKDIR3args){.where = name_in(root, longest)}).status == NFS3ERR_NAMETOOLONG);
    expect(call_remove((REMOVE3args){name_in(root, "none")}).status == NFS3ERR_NOENT);
    expect(move(root, "folder", &folder, "x") == NFS3ERR_INVAL);

    expect(call_mkdir((MKDIR3args){.where = name_in(&folder, "inner")}).status == NFS3_OK);
    expect(call_mkdir((MKDIR3args){.where = name_in(root, "empty")}).status == NFS3_OK);
    expect(call_rmdir((RMDIR3args){name_in(root, "folder")}).status == NFS3ERR_NOTEMPTY);
    expect(move(root, "empty", root, "folder") == NFS3ERR_NOTEMPTY);
}

static void lists_and_sizes_have_their_limits(struct handle *root)
{
    struct handle file = find(root, "file");
    READDIR3args list = {.dir = fh(root), .count = 100};
    WRITE3args far = {fh(&file), UINT64_MAX - 10, 1, FILE_SYNC, {1, (char *)"x"}};

    expect(call_readdir(list).status == NFS3ERR_TOOSMALL);
    list.count = 4096;
    list.cookie = 1;
    memcpy(list.cookieverf, "another", 8);
    expect(call_readdir(list).status == NFS3ERR_BAD_COOKIE);
    expect(call_write(far).status == NFS3ERR_FBIG);
}

static void handles_are_judged(struct handle *root, struct handle *other)
{
    struct handle old = find(root, "fifo"), forged = *root;

    expect(move(root, "file", other, "file") == NFS3ERR_XDEV);
    expect(call_link((LINK3args){fh(&old), name_in(other, "x")}).status == NFS3ERR_XDEV);
    expect(call_remove((REMOVE3args){name_in(root, "fifo")}).status == NFS3_OK);
    expect(call_getattr((GETATTR3args){fh(&old)}).status == NFS3ERR_STALE);
    forged.bytes[forged.len - 1] ^= 1;
    expect(call_getattr((GETATTR3args){fh(&forged)}).status == NFS3ERR_BADHANDLE);
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        fprintf(stderr, "usage: nfs_answers PORT VOLUME OTHER\n");
        return 2;
    }
    client = nfs_client_connect((uint16_t)atoi(argv[1]), 0);
    struct handle root = mount_volume(argv[2]), other = mount_volume(argv[3]);

    names_are_made_with_handle_and_attributes(&root);
    a_file_is_written_read_and_described(&root);
    changes_have_attributes_before_and_after(&root);
    what_is_asked_of_folders_and_links_comes_with_attributes(&root);
    the_file_system_is_described(&root);
    what_is_of_the_wrong_type_is_refused(&root);
    names_that_cannot_be_are_refused(&root);
    lists_and_sizes_have_their_limits(&root);
    handles_are_judged(&root, &other);
    nfs_client_close(&client);
    return 0;
}
