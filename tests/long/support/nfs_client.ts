// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { must } from "../../../scripts/command.ts";
import { KernelGuest } from "../../../scripts/kernel_guest/guest.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { Agent } from "./nfs_agent.ts";
import type { NfsServer } from "./nfs_server.ts";

/** The caches last for ten minutes instead of one, so that no test passes because the guests are slow. */
const OPTIONS = "vers=4.2,hard,actimeo=600";

/** The code of nfs_agent.ts with its imports. A guest would need long to read them file by file. */
export async function bundledAgent(): Promise<string> {
  const source = fileURLToPath(new URL("nfs_agent.ts", import.meta.url));
  return await must([Deno.execPath(), "bundle", "--quiet", "--platform=deno", source], {
    timeoutMs: 600_000,
  });
}

/** A guest with Debian's kernel that has the server mounted at /vms, and runs nfs_agent.ts. */
export class NfsClient implements AsyncDisposable {
  private constructor(readonly name: string, readonly guest: KernelGuest) {}

  static async boot(name: string, server: NfsServer, agent: string): Promise<NfsClient> {
    await using held = new AsyncDisposableStack();
    const guest = held.use(await KernelGuest.boot({ name, network: server.realm }));
    const client = new NfsClient(name, guest);
    await client.mount("/vms", "/vms");
    await Deno.writeTextFile(`${guest.share}/agent.js`, agent);
    await guest.must(
      `'${Deno.execPath()}' run -A --no-config --unstable-net /share/agent.js 2>/share/agent.log &`,
    );
    await until(
      `the agent of ${name}`,
      async () => {
        const said = await Deno.readTextFile(`${guest.share}/agent.log`).catch(() => "");
        if (said !== "") throw new Error(said);
        return (await guest.run("test -S /run/agent")).code === 0 || undefined;
      },
      20 * 60_000,
      3_000,
    );
    held.move();
    return client;
  }

  /** Mounts a directory of the server. Without mount.nfs, the kernel needs the addresses. */
  async mount(exported: string, path: string, options = OPTIONS): Promise<void> {
    await this.guest.must(`mkdir -p ${path}
      mount -i -t nfs4 -o ${options},addr=10.0.2.2,clientaddr=10.0.2.15 10.0.2.2:${exported} ${path}`);
  }

  /** Calls a function of the agent. */
  async call<N extends keyof Agent>(
    name: N,
    ...args: Parameters<Agent[N]>
  ): Promise<Awaited<ReturnType<Agent[N]>>> {
    const curl = "curl --silent --show-error --unix-socket /run/agent --data-binary @- http://agent/";
    const { value, error } = JSON.parse(
      await this.guest.must(curl, { stdin: JSON.stringify({ name, args }) }),
    );
    if (error !== undefined) throw new Error(error);
    return value;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.guest[Symbol.asyncDispose]();
  }
}
