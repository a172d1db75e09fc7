// SPDX-License-Identifier: GPL-2.0-or-later
/** Runs commands on a Proxmox node with OpenSSH's client, which trusts only the pinned host key. */
import { Buffer } from "node:buffer";
import { createHash, randomBytes } from "node:crypto";
import { VirtxError } from "../../../../model/error.ts";
import { runTool, spawnTool } from "../../../../posix/run_tool.ts";
import { unlessMissing } from "../../../../posix/unless_missing.ts";
import { awaitedLater } from "../../../../std/background.ts";

const SSH = { path: "/usr/bin/ssh", from: "openssh-client", answers: true };
/** The name under which the host key is known, whatever the node's address and port are. */
const ALIAS = "node";
const OPTIONS = [
  "BatchMode=yes",
  "IdentitiesOnly=yes",
  "GlobalKnownHostsFile=none",
  `HostKeyAlias=${ALIAS}`,
  "UpdateHostKeys=no",
  "ConnectTimeout=30",
  "ServerAliveInterval=15",
  "LogLevel=ERROR",
];
/** ssh's own failures. Any other code is that of the command. */
const SSH_FAILED = 255;
const TIMEOUT_MS = 120_000;
const OUTPUT_MAX_BYTES = 64 << 20;
const ERRORS_MAX = 2_000;
/** A shared connection ends when it has been idle for so long, also if virtxd was killed. */
const SHARED_IDLE_S = 30;
/** A socket's path has at most 107 bytes, and ssh first appends 17 to it. */
const SOCKET_PATH_MAX = 90;
const CLOSE_TIMEOUT_MS = 5_000;

export interface SshLogin {
  /** `ssh://HOST[:PORT]` */
  readonly url: string;
  readonly user: string;
  /** A private key without a passphrase. */
  readonly key: string;
  /** Its type and its Base64, as in known_hosts. */
  readonly hostKey: string;
}

/** The command line that runs a script with these arguments. The login shell reads each as plain text. */
export function scriptCommand(script: string, ...args: readonly string[]): string {
  return ["bash", "-c", script, "virtxd", ...args].map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(
    " ",
  );
}

/** As `ssh-keygen -l` prints it. */
export function fingerprintOf(hostKey: string): string {
  const blob = Buffer.from(hostKey.split(" ")[1] ?? "", "base64");
  return `SHA256:${createHash("sha256").update(blob).digest("base64").replace(/=+$/, "")}`;
}

/**
 * Owns the files with the keys, and a connection that short commands share. All methods throw VirtxErrors.
 */
export class SshClient implements AsyncDisposable {
  private constructor(
    private readonly login: Pick<SshLogin, "url" | "user">,
    private readonly directory: string,
    private readonly stopping: AbortSignal,
  ) {}

  /** @param scratch a private directory in memory */
  static async open(login: SshLogin, scratch: string, stopping: AbortSignal): Promise<SshClient> {
    await using held = new AsyncDisposableStack();
    const directory = `${scratch}/${randomBytes(8).toString("hex")}`;
    await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
    const client = held.use(new SshClient(login, directory, stopping));
    // OpenSSH rejects a key with CRLF, or without the last newline.
    await Deno.writeTextFile(`${directory}/key`, `${login.key.trim().replace(/\r\n?/g, "\n")}\n`, {
      mode: 0o600,
    });
    await Deno.writeTextFile(`${directory}/known`, login.hostKey && `${ALIAS} ${login.hostKey}\n`);
    held.move();
    return client;
  }

  /** The key that a server shows. It gets no credentials. */
  static async hostKeyOf(url: string, scratch: string, stopping: AbortSignal): Promise<string> {
    await using client = await SshClient.open({ url, user: "root", key: "", hostKey: "" }, scratch, stopping);
    const options = [
      "StrictHostKeyChecking=accept-new",
      "HashKnownHosts=no",
      "PreferredAuthentications=none",
    ];
    const failure = await Array.fromAsync(client.#spawn("true", AbortSignal.timeout(TIMEOUT_MS), options))
      .then(() => undefined, (error) => error);
    const known = await Deno.readTextFile(`${client.directory}/known`);
    const hostKey = /^\S+ (\S+ \S+)/.exec(known)?.[1];
    if (hostKey) return hostKey;
    throw failure ?? new VirtxError("conflict", `${url} shows no host key`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      if (await unlessMissing(Deno.lstat(this.#socket))) {
        const args = ["-F", "none", "-S", this.#socket, "-O", "exit", ALIAS];
        await runTool({ ...SSH, timeoutMs: CLOSE_TIMEOUT_MS }, args);
      }
    } finally {
      await Deno.remove(this.directory, { recursive: true });
    }
  }

  /** For short commands, of which an import has dozens for each VM. */
  async output(command: string): Promise<Buffer<ArrayBuffer>> {
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    const sharing = Buffer.byteLength(this.#socket) > SOCKET_PATH_MAX
      ? []
      : ["ControlMaster=auto", `ControlPath=${this.#socket}`, `ControlPersist=${SHARED_IDLE_S}`];
    const options = [...this.#credentials, ...sharing];
    for await (const chunk of this.#spawn(command, AbortSignal.timeout(TIMEOUT_MS), options)) {
      if ((bytes += chunk.length) > OUTPUT_MAX_BYTES) {
        throw new VirtxError(
          "conflict",
          `${this.login.url} has sent more than ${OUTPUT_MAX_BYTES >> 20} MiB`,
        );
      }
      chunks.push(chunk);
    }
    return Buffer.concat(chunks);
  }

  /**
   * Runs a command on a connection of its own, which ends with it. Its failure is only thrown after its last
   * byte, so read to the end.
   */
  stream(command: string, signal: AbortSignal): AsyncGenerator<Uint8Array> {
    return this.#spawn(command, signal, this.#credentials);
  }

  get #credentials(): readonly string[] {
    return ["StrictHostKeyChecking=yes", `IdentityFile=${this.directory}/key`];
  }

  get #socket(): string {
    return `${this.directory}/s`;
  }

  async *#spawn(
    command: string,
    cancelled: AbortSignal,
    options: readonly string[],
  ): AsyncGenerator<Uint8Array> {
    const { url, user } = this.login;
    const { hostname, port } = new URL(url);
    const signal = AbortSignal.any([cancelled, this.stopping]);
    const requireRunning = (): void => {
      if (signal.reason?.name === "TimeoutError") {
        throw new VirtxError("timeout", `${url} does not answer in time`);
      }
      signal.throwIfAborted();
    };
    requireRunning();
    const child = spawnTool(SSH, [
      ...["-F", "none", "-T", "-p", port || "22", "-l", user],
      ...[...options, ...OPTIONS, `UserKnownHostsFile=${this.directory}/known`].map((option) =>
        `-o${option}`
      ),
      ...["--", hostname.replace(/[[\]]/g, ""), command],
    ]);
    // The process of a shared connection keeps the pipes open for as long as the command runs on the node.
    const reading = new AbortController();
    const errors = awaitedLater(lastText(child.stderr, reading.signal));
    const kill = (): void => {
      reading.abort();
      void awaitedLater(child[Symbol.asyncDispose]());
    };
    signal.addEventListener("abort", kill);
    try {
      yield* chunksUntil(child.stdout, reading.signal);
      const { code, success } = await child.status;
      requireRunning();
      if (!success) throw failureOf(url, code, await errors);
    } finally {
      signal.removeEventListener("abort", kill);
      reading.abort();
      await child[Symbol.asyncDispose]();
      await errors;
    }
  }
}

/** Ends without an error when the signal aborts. */
async function* chunksUntil<T>(stream: ReadableStream<T>, signal: AbortSignal): AsyncGenerator<T> {
  const reader = stream.getReader();
  signal.addEventListener("abort", () => void awaitedLater(reader.cancel()), { once: true });
  for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
}

async function lastText(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  signal: AbortSignal,
): Promise<string> {
  let text = "";
  for await (const part of chunksUntil(stream.pipeThrough(new TextDecoderStream()), signal)) {
    text = (text + part).slice(-ERRORS_MAX);
  }
  return text;
}

function failureOf(url: string, code: number, errors: string): VirtxError {
  const lines = errors.split(/[\r\n]+/).map((line) => line.trim()).filter(Boolean);
  const said = lines.slice(-3).join("; ") ||
    (code === SSH_FAILED ? "the connection has ended" : `exit code ${code}`);
  if (code !== SSH_FAILED) return new VirtxError("conflict", `${url}: ${said}`);
  if (/Host key verification failed/.test(errors)) {
    return new VirtxError("conflict", `${url}: a node does not have the host key that is known for it`);
  }
  if (/Permission denied/.test(errors)) {
    return new VirtxError(
      "conflict",
      `${url}: ${said} The key must have no passphrase, and be in that user's authorized_keys`,
    );
  }
  // Perl's tools die with the same code as ssh. A shared connection breaks without a word.
  const isUnreachable = lines.length === 0 ||
    /^ssh: |Connection (closed|reset|to .* closed)|not responding|Broken pipe/m.test(
      errors,
    );
  return new VirtxError(isUnreachable ? "unavailable" : "conflict", `${url}: ${said}`);
}
