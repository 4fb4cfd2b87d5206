// libskerry from C++: the second MiB of an image becomes plus signs, through an event loop of another kind.

#include <sys/epoll.h>

#include <cstdio>
#include <functional>
#include <vector>

#include <skerry.h>

int main(int, char **argv)
{
    constexpr size_t block = 1 << 16;
    skerry *cluster;
    skerry_image *image;

    if (skerry_open(nullptr, 10000, &cluster) < 0 || skerry_image_open(cluster, argv[1], &image) < 0) {
        std::fprintf(stderr, "%s: %s\n", argv[1], skerry_error());
        return 1;
    }
    std::vector<char> data(block, '+');
    iovec buffer{data.data(), data.size()};
    int left = 16, failed = 0;
    std::function<void(int)> done = [&](int result) {
        failed += result != 0;
        left--;
    };
    for (uint64_t i = 0; i < 16; i++)
        skerry_writev(image, &buffer, 1, (1 << 20) + i * block,
                      [](void *arg, int result) { (*static_cast<std::function<void(int)> *>(arg))(result); }, &done);

    int events = epoll_create1(EPOLL_CLOEXEC);
    epoll_event event{EPOLLIN, {}};
    epoll_ctl(events, EPOLL_CTL_ADD, skerry_fd(cluster), &event);
    while (left > 0 && epoll_wait(events, &event, 1, 60000) == 1)
        skerry_run(cluster);
    failed += skerry_image_close(image) != 0;
    skerry_close(cluster);
    return left + failed;
}
