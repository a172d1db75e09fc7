// SPDX-License-Identifier: GPL-2.0-or-later
/*
 * systemd's socket activation (sd_listen_fds(3)) for one daemon of a lab host. It holds the daemon's sockets, so that
 * clients wait while the daemon restarts, and it starts the daemon when one of them connects.
 *
 *     socket-activator DAEMON UNIT=PATH|PORT… -- PROGRAM ARGUMENT…
 *
 * A socket is open while /run/UNIT exists. SIGHUP makes it check those files again, and SIGUSR1 also starts the daemon.
 * It confirms both by creating /run/DAEMON.done. modular_units.sh sends them.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#define MAX_SOCKETS 8
#define FIRST_PASSED_FD 3
/* Above all descriptors that are passed, so that passing one never overwrites another. */
#define FIRST_HELD_FD 32

static const char *daemon_name;
static char *units[MAX_SOCKETS];
static char *addresses[MAX_SOCKETS];
static int count;
/* The signals, and then the sockets. poll(2) ignores a closed one, which is -1. */
static struct pollfd watched[1 + MAX_SOCKETS];
static struct pollfd *const sockets = watched + 1;

static const char *in_run(const char *name, const char *suffix) {
  static char path[128];
  snprintf(path, sizeof path, "/run/%s%s", name, suffix);
  return path;
}

static int listen_at(const char *address) {
  int is_path = address[0] == '/';
  int fd = socket(is_path ? AF_UNIX : AF_INET, SOCK_STREAM, 0);
  int result;
  if (is_path) {
    struct sockaddr_un path = {.sun_family = AF_UNIX};
    snprintf(path.sun_path, sizeof path.sun_path, "%s", address);
    unlink(address);
    result = bind(fd, (struct sockaddr *)&path, sizeof path);
  } else {
    struct sockaddr_in port = {.sin_family = AF_INET, .sin_port = htons(atoi(address))};
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    result = bind(fd, (struct sockaddr *)&port, sizeof port);
  }
  if (result < 0 || listen(fd, SOMAXCONN) < 0) err(1, "cannot listen at %s", address);
  int held = fcntl(fd, F_DUPFD_CLOEXEC, FIRST_HELD_FD);
  close(fd);
  return held;
}

static void update_sockets(void) {
  for (int i = 0; i < count; i++) {
    int is_wanted = access(in_run(units[i], ""), F_OK) == 0;
    if (is_wanted && sockets[i].fd < 0) sockets[i].fd = listen_at(addresses[i]);
    if (is_wanted || sockets[i].fd < 0) continue;
    close(sockets[i].fd);
    sockets[i].fd = -1;
    if (addresses[i][0] == '/') unlink(addresses[i]); /* libvirt's units have RemoveOnStop=yes */
  }
}

static void set_number(const char *name, int value) {
  char text[16];
  snprintf(text, sizeof text, "%d", value);
  setenv(name, text, 1);
}

static pid_t start(char **command, const sigset_t *blocked) {
  pid_t pid = fork();
  if (pid < 0) err(1, "cannot fork");
  if (pid > 0) return pid;
  char names[MAX_SOCKETS * 64] = "";
  int passed = 0;
  for (int i = 0; i < count; i++) {
    if (sockets[i].fd < 0) continue;
    if (passed > 0) strcat(names, ":");
    strncat(names, units[i], 62);
    dup2(sockets[i].fd, FIRST_PASSED_FD + passed++);
  }
  setenv("LISTEN_FDNAMES", names, 1);
  set_number("LISTEN_FDS", passed);
  set_number("LISTEN_PID", getpid());
  sigprocmask(SIG_UNBLOCK, blocked, NULL);
  execvp(command[0], command);
  err(127, "cannot run %s", command[0]);
}

static void confirm(void) { close(creat(in_run(daemon_name, ".done"), 0600)); }

int main(int argc, char **argv) {
  daemon_name = argv[1];
  int at = 2;
  for (; at < argc && count < MAX_SOCKETS && strchr(argv[at], '='); at++, count++) {
    addresses[count] = argv[at];
    units[count] = strsep(&addresses[count], "=");
    sockets[count] = (struct pollfd){.fd = -1, .events = POLLIN};
  }
  if (at + 1 >= argc || strcmp(argv[at], "--") != 0) errx(64, "usage: DAEMON UNIT=PATH|PORT... -- PROGRAM...");

  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGHUP);
  sigaddset(&signals, SIGUSR1);
  sigaddset(&signals, SIGCHLD);
  sigprocmask(SIG_BLOCK, &signals, NULL);
  watched[0] = (struct pollfd){.fd = signalfd(-1, &signals, SFD_CLOEXEC), .events = POLLIN};
  update_sockets();
  confirm();

  for (pid_t running = 0;;) {
    if (poll(watched, running ? 1 : 1 + count, -1) < 0) continue;
    struct signalfd_siginfo received = {0};
    if (watched[0].revents && read(watched[0].fd, &received, sizeof received) < 0) err(1, "cannot read a signal");
    int status;
    if (running && waitpid(running, &status, WNOHANG) == running) {
      running = 0;
      unlink(in_run(daemon_name, ".pid"));
      if (WIFEXITED(status) && WEXITSTATUS(status) != 0) usleep(100000); /* RestartSec, or it would spin */
    }
    if (received.ssi_signo == SIGCHLD) continue;
    if (received.ssi_signo != 0) update_sockets();
    if (received.ssi_signo != SIGHUP && !running) running = start(argv + at + 1, &signals);
    if (received.ssi_signo != 0) confirm();
  }
}
