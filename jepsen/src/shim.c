// Preloaded into a node to inject disk and clock faults; shim.rs is the other side.
//
// Disk faults apply only to regular files below JEPSEN_DATA. Every successful fsync or fdatasync
// appends (inode, length) to JEPSEN_JOURNAL, so that the harness can later drop what was not synced.
// Keying by inode follows renames and links. sync_file_range promises nothing and is not recorded.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

_Static_assert(sizeof(long) == 8, "offsets are passed to system calls in one register");

// The words of the file JEPSEN_CONTROL, in the order of `Word` in shim.rs.
enum {
  DISK_FULL,
  FAIL_SYNCS,
  SYNC_DELAY_MILLIS,
  CLOCK_OFFSET_SECONDS,
  REFUSED_WRITES,
  FAILED_SYNCS,
  SHIFTED_READINGS,
  WORDS
};
enum { SYNC_LOCKS = 64 };

static _Atomic int64_t *control;
static const char *data;
static int journal;
static int (*next_clock_gettime)(clockid_t, struct timespec *);
static pthread_mutex_t sync_locks[SYNC_LOCKS];

static void fail(const char *what) {
  perror(what);
  abort();
}

static const char *setting(const char *name) {
  const char *value = getenv(name);
  if (!value) fail(name);
  return value;
}

__attribute__((constructor)) static void start(void) {
  next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
  for (int i = 0; i < SYNC_LOCKS; i++) pthread_mutex_init(&sync_locks[i], NULL);
  data = setting("JEPSEN_DATA");
  journal = open(setting("JEPSEN_JOURNAL"), O_WRONLY | O_APPEND | O_CLOEXEC);
  int file = open(setting("JEPSEN_CONTROL"), O_RDWR | O_CLOEXEC);
  void *words = mmap(NULL, WORDS * sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (journal < 0 || words == MAP_FAILED) fail("fault library");
  close(file);
  control = words;
}

// Calls may arrive before the constructor has run.
static int64_t word(int index) { return control ? control[index] : 0; }

static int is_data_file(int fd, struct stat *status) {
  if (!control || fstat(fd, status) != 0 || !S_ISREG(status->st_mode)) return 0;
  char link[32], path[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path);
  // Guessing could leave a sync out of the journal.
  if (length < 0) fail(link);
  size_t prefix = strlen(data);
  return (size_t)length > prefix && memcmp(path, data, prefix) == 0 && path[prefix] == '/';
}

static int is_full(int fd) {
  struct stat status;
  if (!word(DISK_FULL) || !is_data_file(fd, &status)) return 0;
  control[REFUSED_WRITES]++;
  errno = ENOSPC;
  return 1;
}

ssize_t write(int fd, const void *bytes, size_t count) {
  return is_full(fd) ? -1 : syscall(SYS_write, fd, bytes, count);
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  return is_full(fd) ? -1 : syscall(SYS_writev, fd, parts, count);
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
  return is_full(fd) ? -1 : syscall(SYS_pwrite64, fd, bytes, count, offset);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
  return pwrite(fd, bytes, count, offset);
}

int fallocate(int fd, int mode, off_t offset, off_t length) {
  int grows = !(mode & FALLOC_FL_PUNCH_HOLE);
  return grows && is_full(fd) ? -1 : syscall(SYS_fallocate, fd, mode, offset, length);
}

static int sync_file(long call, int fd) {
  struct stat status;
  if (!is_data_file(fd, &status)) return syscall(call, fd);
  if (word(FAIL_SYNCS)) {
    control[FAILED_SYNCS]++;
    errno = EIO;
    return -1;
  }
  int64_t delay = word(SYNC_DELAY_MILLIS);
  if (delay) usleep(delay * 1000);
  // The last record of a file counts, so concurrent syncs must record their lengths in order.
  pthread_mutex_t *lock = &sync_locks[status.st_ino % SYNC_LOCKS];
  pthread_mutex_lock(lock);
  int result = fstat(fd, &status) == 0 ? syscall(call, fd) : -1;
  uint64_t record[2] = {status.st_ino, status.st_size};
  if (result == 0 && syscall(SYS_write, journal, record, sizeof record) != sizeof record) {
    fail("journal of syncs");
  }
  pthread_mutex_unlock(lock);
  return result;
}

int fsync(int fd) { return sync_file(SYS_fsync, fd); }

int fdatasync(int fd) { return sync_file(SYS_fdatasync, fd); }

// gettimeofday stays true: RocksDB derives deadlines from it that the kernel compares with its own clock.
int clock_gettime(clockid_t clock, struct timespec *time) {
  int result = next_clock_gettime ? next_clock_gettime(clock, time) : syscall(SYS_clock_gettime, clock, time);
  int64_t offset = word(CLOCK_OFFSET_SECONDS);
  if (result == 0 && offset && clock == CLOCK_REALTIME) {
    time->tv_sec += offset;
    control[SHIFTED_READINGS]++;
  }
  return result;
}
