// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dirname } from "node:path";
import project from "../../deno.json" with { type: "json" };
import { must, run } from "../command.ts";

/** The first run of the self-extracting form unpacks it, which is slow on a busy machine. */
const TIMEOUT_MS = 300_000;

/** No setting of the user may point the trial at a real cluster. HOME is where the launcher unpacks. */
function environment(): { env: Record<string, string>; clearEnv: true; timeoutMs: number } {
  const env = { PATH: "/usr/bin:/bin", HOME: Deno.env.get("HOME") ?? "", XDG_CONFIG_HOME: "/nonexistent" };
  return { env, clearEnv: true, timeoutMs: TIMEOUT_MS };
}

/** Tries a Worker, an embedded file, re-execution and the name `virtx`. @throws Error if one fails */
export async function tryProgram(executable: string): Promise<void> {
  const version = await must([executable, "--self-test"], environment());
  assert.equal(version.split("\n")[0], `virtxd ${project.version}`);

  const directory = await Deno.makeTempDir({ dir: dirname(executable), prefix: "trial-" });
  try {
    await Deno.symlink(executable, `${directory}/virtx`);
    const help = await must([`${directory}/virtx`, "vm", "list", "--help"], environment());
    assert.match(help, /\bvirtx vm list\b/, "called as virtx, it is not the client");
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/**
 * Starts the daemon on libvirt's test driver, lists its VM, fetches the web UI and stops it.
 * @returns why this machine cannot run the daemon, if so
 * @throws Error if it can, and the daemon fails
 */
export async function tryDaemon(executable: string): Promise<string | undefined> {
  if (!hasLibvirt()) return "libvirt.so.0 is missing (Debian: apt-get install libvirt0)";
  // The executable may only write to fixed paths, so it gets a private tmpfs over one that does not hide it.
  const parent = executable.startsWith("/run/") ? "/var/lib" : "/run";
  const unshare = [
    ...["--mount", ...Deno.uid() === 0 ? [] : ["--map-root-user"]],
    ...[
      "sh",
      "-c",
      'mount -n -t tmpfs trial "$0" && mkdir -p "$0/virtxd/ds" && : >"$0/empty.toml" && exec "$@"',
      parent,
    ],
  ];
  const probe = await run(["env", "unshare", ...unshare, "true"], environment());
  if (probe.code !== 0) return `it needs a mount namespace (${probe.stderr.trim()})`;

  await using daemon = new Deno.Command("unshare", {
    args: [
      ...[...unshare, executable, "--config", `${parent}/empty.toml`, "--libvirt-uri", "test:///default"],
      ...["--serf-rpc", "none", "--socket", "none", "--insecure", "--listen", "127.0.0.1:0"],
    ],
    env: { ...environment().env, VIRTX_TEST_ROOT: `${parent}/virtxd` },
    clearEnv: true,
    stdin: "null",
    stderr: "piped",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).spawn();
  const url = await addressOnceReady(daemon.stderr);
  assert.equal(
    await must([executable, "vm", "list", "-o", "name", "--server", url], environment()),
    "test\n",
  );
  assert.match(await getPage(url), /^HTTP\/1.1 200 [^]*<!doctype html>/i);
  daemon.kill("SIGTERM");
  assert.equal((await daemon.status).code, 0, "the daemon did not stop cleanly");
  return undefined;
}

function hasLibvirt(): boolean {
  try {
    Deno.dlopen("libvirt.so.0", {});
    return true;
  } catch {
    return false;
  }
}

async function addressOnceReady(stderr: ReadableStream<BufferSource>): Promise<string> {
  let log = "";
  for await (const text of stderr.pipeThrough(new TextDecoderStream())) {
    log += text;
    const url = /"msg":"ready".*"(http:[^" ]+)"/.exec(log)?.[1];
    if (url !== undefined) return url;
  }
  throw new Error(`the daemon did not start:\n${log}`);
}

/** Not by fetch, which would go through the build machine's proxy. */
async function getPage(url: string): Promise<string> {
  const { host, hostname, port } = new URL(url);
  const connection = await Deno.connect({ hostname, port: Number(port) });
  await connection.write(
    new TextEncoder().encode(`GET /docs HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`),
  );
  return await new Response(connection.readable).text();
}
