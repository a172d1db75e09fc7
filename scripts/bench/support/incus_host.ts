// SPDX-License-Identifier: GPL-2.0-or-later
import { TempDir } from "../../../tests/support/temp_dir.ts";
import { must } from "../../command.ts";
import { cached, hashOf } from "../../guest/image_cache.ts";
import { until } from "../../lab/until.ts";
import { ensureOnly, FRESH_ROOT_PACKAGES } from "../../packages.ts";
import { ROOT } from "../../paths.ts";
import { printedProgress } from "../../progress.ts";

const SUITE = "trixie";
const INSTALL_MS = 60 * 60_000;
const PATIENCE_MS = 300_000;
const ENVIRONMENT = ["env", "-i", "PATH=/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8"];

/** For fresh_root.sh. No service may start there, where it would have the machine's network. */
const INSTALL = `
  printf '#!/bin/sh\\nexit 101\\n' > /usr/sbin/policy-rc.d
  chmod 755 /usr/sbin/policy-rc.d
  DEBIAN_FRONTEND=noninteractive apt-get --quiet --yes --no-install-recommends install incus-base
  cd /
  apt-get clean
  rm -rf /root /var/lib/apt/lists/*
  mkdir -p /root /var/lib/incus /var/log/incus`;

/** Runs incusd in a Debian ($1), where it can only write to an empty directory ($2) and to memory. */
const START = `
  mount --bind -o ro "$1" "$1"
  cd "$1"
  for path in var/lib/incus var/log/incus var/cache root tmp; do
    mkdir -p -m 711 "$2/$path"
    mount --bind "$2/$path" $path
  done
  mount -t proc proc proc
  mount --bind -o ro proc/sys proc/sys
  mount -t sysfs -o ro sysfs sys
  for path in run dev sys/fs/cgroup; do mount -t tmpfs -o mode=755 tmpfs $path; done
  for device in null zero full random urandom; do cp -a /dev/$device dev; done
  mkdir dev/pts
  mount -t devpts -o newinstance devpts dev/pts
  ip link set lo up
  pivot_root . mnt
  exec chroot . ${ENVIRONMENT.join(" ")} INCUS_SKIP_INSTANCE_TYPES=1 \\
    sh -ec 'umount --lazy /mnt; exec /usr/libexec/incus/incusd'`;

const SET_UP = `set -e
  incus remote remove images
  incus config set images.auto_update_interval=0
  incus storage create default dir
  incus profile device add default root disk path=/ pool=default`;

const NAMESPACES = ["--mount", "--pid", "--uts", "--ipc", "--cgroup", "--net"];

/** The envelope of Incus's answers. */
interface Answer {
  readonly error?: string;
  readonly error_code?: number;
  /** The path of the work that continues in the background. */
  readonly operation?: string;
  readonly metadata?: { readonly err?: string } | null;
}

/** Debian's Incus with a directory pool, in namespaces of its own and without a network. */
export interface IncusHost extends AsyncDisposable {
  /** Runs a line that must succeed in bash, and returns its output. */
  shell(line: string): Promise<string>;
  /** Sends a request, and waits for its operation. Returns the metadata of the first answer. */
  call(method: string, path: string, body?: object): Promise<unknown>;
}

/** The first call installs Debian, which takes minutes. */
export async function startIncus(): Promise<IncusHost> {
  const root = await debianWithIncus();
  await using starting = new AsyncDisposableStack();
  const state = starting.use(await TempDir.create("/var/tmp"));
  const unshare = ["unshare", ...NAMESPACES, "--fork", "--kill-child"];
  const args = ["--pdeathsig", "KILL", ...unshare, "sh", "-ec", START, "sh", root, state.path];
  const outer = new Deno.Command("setpriv", { args, stdin: "null", stdout: "null", stderr: "piped" }).spawn();
  let hasEnded = false;
  // The pipe closes when the last process of the namespaces has gone.
  const log = new Response(outer.stderr).text().finally(() => hasEnded = true);
  starting.defer(async () => {
    if (!hasEnded) outer.kill("SIGKILL");
    await Promise.all([outer.status, log]);
  });
  const socket = state.at("var/lib/incus/unix.socket");
  const client = starting.use(Deno.createHttpClient({ proxy: { transport: "unix", path: socket } }));
  const ask = async (method: string, path: string, body?: object): Promise<Answer> => {
    const response = await fetch(`http://localhost${path}`, {
      client,
      method,
      body: body ? JSON.stringify(body) : null,
    });
    return await response.json();
  };
  await until("Incus to be ready", async () => {
    if (hasEnded) throw new Error(`incusd has ended:\n${await log}`);
    return await ask("GET", "/internal/ready").then(({ error }) => !error || undefined, () => undefined);
  }, PATIENCE_MS);
  const pid = (await Deno.readTextFile(`/proc/${outer.pid}/task/${outer.pid}/children`)).trim();
  const enter = ["nsenter", `--target=${pid}`, ...NAMESPACES, "--root", "--wd", "--", ...ENVIRONMENT];
  const shell = (line: string): Promise<string> =>
    must([...enter, "bash", "-c", line], { timeoutMs: PATIENCE_MS });
  const call = async (method: string, path: string, body?: object): Promise<unknown> => {
    const answer = await ask(method, path, body);
    const end = answer.operation ? await ask("GET", `${answer.operation}/wait`) : undefined;
    // Incus forgets an operation 5 s after its end. So callers have to check the result of a burst.
    const error = answer.error || (end?.error_code === 404 ? "" : end?.error || end?.metadata?.err);
    if (error) throw new Error(`${method} ${path}: ${error}`);
    return answer.metadata;
  };
  await shell(SET_UP);
  const held = starting.move();
  return { shell, call, [Symbol.asyncDispose]: () => held.disposeAsync() };
}

async function debianWithIncus(): Promise<string> {
  return await cached(`${ROOT}/.lab/cache/incus`, `${SUITE}-${await hashOf([INSTALL])}`, async (work) => {
    await ensureOnly(printedProgress, FRESH_ROOT_PACKAGES);
    const make = [`${ROOT}/scripts/fresh_root.sh`, "--keep", "--packages", "kmod", SUITE];
    const said = await must(["setpriv", "--pdeathsig", "KILL", ...make, "sh", "-ec", INSTALL], {
      env: { TMPDIR: work },
      timeoutMs: INSTALL_MS,
    });
    const root = /^ +Kept: (.*)$/m.exec(said)?.[1];
    if (root === undefined) throw new Error("fresh_root.sh does not say where the new root is");
    return root;
  });
}
