// SPDX-License-Identifier: GPL-2.0-or-later
/* What the lab's hosts lack for shared storage. It is compiled twice: for libvirtd, and with -DSANLOCK. */

void *dlsym(void *handle, const char *name);
int strncmp(const char *a, const char *b, unsigned long length);

#define NEXT ((void *)-1)

#ifndef SANLOCK
/*
 * Preloaded into a lab's libvirtd, this makes /vms look like what it is in production. Before a migration libvirt asks the
 * kernel whether the disks are on a file system that other hosts see too, and refuses if not. The lab's hosts do share
 * /vms, but as a directory of one machine, of whatever file system that has; so the answer for /vms is: NFS.
 * Tests mount a file system of one host alone at /vms/ds/local.
 */

#define NFS 0x6969

/* The first member of struct statfs64 is the file system's magic number. */
int statfs64(const char *path, long *status) {
  int (*real)(const char *, long *) = dlsym(NEXT, "statfs64");
  int result = real(path, status);
  if (result == 0 && strncmp(path, "/vms/", 5) == 0 && strncmp(path, "/vms/ds/local/", 14) != 0) *status = NFS;
  return result;
}

#else
/* Preloaded into sanlock and wdmd. */

/* sanlock ends if it cannot raise its limits, which root may not do in a container. It works without. */
int setrlimit(int resource, const void *limit) { return 0; }
int mlockall(int flags) { return 0; }

/*
 * /dev/watchdog becomes the FIFO of watchdog.sh. As in the kernel, each open, ioctl and close keeps the watchdog alive, except
 * for asking its timeout. The "V" that disarms it is written as it is.
 */
int dprintf(int fd, const char *format, ...);

#define SET_TIMEOUT 0xc0045706
#define GET_TIMEOUT 0x80045707

static int device = -1, timeout = 60;

static const char *redirected(const char *path) {
  return strncmp(path, "/dev/watchdog", 13) == 0 ? "/var/lib/watchdog" : path;
}

static void keep_alive(void) { dprintf(device, "%d\n", timeout); }

int stat(const char *path, void *status) {
  int (*real)(const char *, void *) = dlsym(NEXT, "stat");
  return real(redirected(path), status);
}

int open(const char *path, int flags, int mode) {
  int (*real)(const char *, int, int) = dlsym(NEXT, "open");
  int fd = real(redirected(path), flags, mode);
  if (fd < 0 || redirected(path) == path) return fd;
  device = fd;
  keep_alive();
  return fd;
}

int ioctl(int fd, unsigned request, int *value) {
  int (*real)(int, unsigned long, int *) = dlsym(NEXT, "ioctl");
  if (device < 0 || fd != device) return real(fd, request, value);
  if (request == SET_TIMEOUT) timeout = *value;
  if (request == GET_TIMEOUT) *value = timeout;
  else keep_alive();
  return 0;
}

int close(int fd) {
  int (*real)(int) = dlsym(NEXT, "close");
  if (device >= 0 && fd == device) {
    keep_alive();
    device = -1;
  }
  return real(fd);
}
#endif
