// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../../scripts/command.ts";
import { type Ceph, CEPH_POOL } from "../../../scripts/lab/ceph.ts";

/** QEMU's RBD client, as a guest has it, which writes when it is told to. */
export class RbdWriter implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  readonly #output: ReadableStreamDefaultReader<string>;
  #isDead = false;

  private constructor(ceph: Ceph, image: string) {
    const args = [
      "--pdeathsig",
      "KILL",
      "qemu-io",
      "-f",
      "raw",
      "-t",
      "none",
      "-d",
      "unmap",
      `rbd:${CEPH_POOL}/${image}:conf=${ceph.config}`,
    ];
    this.#child = new Deno.Command("setpriv", { args, stdin: "piped", stdout: "piped", stderr: "null" })
      .spawn();
    this.#input = this.#child.stdin.getWriter();
    this.#output = this.#child.stdout.pipeThrough(new TextDecoderStream()).getReader();
  }

  static async open(ceph: Ceph, image: string): Promise<RbdWriter> {
    const writer = new RbdWriter(ceph, image);
    if (await writer.#answer() === undefined) throw new Error(`qemu-io cannot open ${image}`);
    return writer;
  }

  /** Whether a command of qemu-io succeeds. */
  async does(command: string): Promise<boolean> {
    await this.#input.write(new TextEncoder().encode(`${command}\n`));
    return /^(wrote|read|discard) \d/.test(await this.#answer() ?? "");
  }

  freeze(): AsyncDisposable {
    this.#child.kill("SIGSTOP");
    return { [Symbol.asyncDispose]: () => Promise.resolve(this.#child.kill("SIGCONT")) };
  }

  /** Drops the packets of its connections. The kernel sends them again afterwards, even if it is dead. */
  async partition(): Promise<AsyncDisposable> {
    const sockets = (await must(["ss", "-Htnp"])).split("\n").filter((line) =>
      line.includes(`pid=${this.#child.pid},`)
    );
    // A rule needs both ports: the kernel also gives our local port to connections between OSDs.
    const rules = sockets.flatMap((line) => {
      const [local, peer] = Array.from(line.matchAll(/:(\d+) /g), ([, port]) => port);
      return [`--sport ${local} --dport ${peer}`, `--sport ${peer} --dport ${local}`];
    });
    const change = async (action: "insert" | "delete"): Promise<void> => {
      const lines = rules.map((ports) => `--${action} INPUT -i lo -p tcp ${ports} -j DROP\n`);
      await must(["iptables-restore", "--wait", "--noflush"], {
        stdin: `*filter\n${lines.join("")}COMMIT\n`,
      });
    };
    await change("insert");
    return { [Symbol.asyncDispose]: () => change("delete") };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (!this.#isDead) this.#child.kill("SIGKILL");
    this.#isDead = true;
    await this.#child.status;
  }

  async #answer(): Promise<string | undefined> {
    let text = "";
    while (!text.endsWith("qemu-io> ")) {
      const { value } = await this.#output.read();
      if (value === undefined) return undefined;
      text += value;
    }
    return text;
  }
}
