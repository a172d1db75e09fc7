// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { type CommandOutput, run } from "../../../scripts/command.ts";
import { EXECUTABLE } from "../../../scripts/executable.ts";
import { exists } from "../../../scripts/files.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { RealHost } from "../../../scripts/lab/real_host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { print, seconds } from "../../../scripts/progress.ts";
import { BackgroundProgram } from "../../long/support/background_program.ts";
import { Desk } from "../../long/support/desk.ts";

/** The executable may only connect to sockets below this. */
const SOCKETS = "/run/virtxd";

async function openTunnel(host: LabHost, scratch: string): Promise<AsyncDisposable> {
  assert.ok(host instanceof RealHost);
  const tunnel = new BackgroundProgram(host.forwarding(`${scratch}/api`, `${SOCKETS}/virtxd.sock`));
  await until("the SSH tunnel", async () => await exists(`${scratch}/api`) || undefined, host.patienceMs);
  return tunnel;
}

/** A shell on an emulated host, and a CLI for it that runs outside the emulator, where it is much faster. */
export class StockHost extends Desk implements AsyncDisposable {
  private constructor(host: LabHost, readonly scratch: string, private tunnel: AsyncDisposable) {
    super(host);
  }

  static async connect(host: LabHost): Promise<StockHost> {
    await Deno.mkdir(SOCKETS, { recursive: true });
    const scratch = await Deno.makeTempDir({ dir: SOCKETS, prefix: "stock-" });
    await Deno.symlink(EXECUTABLE, `${scratch}/virtx`);
    return new StockHost(host, scratch, await openTunnel(host, scratch));
  }

  override async reboot(): Promise<void> {
    await super.reboot();
    await this.reconnect();
  }

  /** Needed after the host has booted again. */
  async reconnect(): Promise<void> {
    await this.tunnel[Symbol.asyncDispose]();
    await Deno.remove(`${this.scratch}/api`).catch(() => {}); // ssh may have removed it
    this.tunnel = await openTunnel(this.host, this.scratch);
  }

  /** Runs a command that may fail. */
  async attempt(line: string): Promise<CommandOutput> {
    return await run([`${this.scratch}/virtx`, ...line.split(" ")], {
      cwd: this.scratch,
      env: { VIRTX_API_SERVER: `unix:${this.scratch}/api` },
      timeoutMs: this.host.patienceMs,
    });
  }

  /** Runs a command that must succeed and leave no work for later. Returns its standard output. */
  async virtx(line: string): Promise<string> {
    const began = performance.now();
    const { code, stdout, stderr } = await this.attempt(line);
    const said = `${this.host.name}: virtx ${line}\n${stdout}${stderr}`;
    const took = seconds(performance.now() - began);
    print(code === 0 ? `${this.host.name}: virtx ${line} (${took})\n` : said); // steps take minutes
    assert.equal(code, 0, said);
    assert.doesNotMatch(stdout + stderr, /denied|(merged|removed) later/, said);
    return stdout.trim();
  }

  /** Runs a task. If it fails, prints the error at once, with this host's logs since the task began. */
  async explaining(task: () => Promise<void>): Promise<void> {
    // The host's clock is slower than ours.
    const journal = `journalctl --quiet --no-hostname --since @${await this.must("date +%s")}`;
    try {
      await task();
    } catch (error) {
      const logs = await this.must(`${journal} | grep 'apparmor="DENIED"' | tail -n 20
        ${journal} -n 60 -u virtxd -u libvirtd -u sanlock -u wdmd
        ls -t /var/log/libvirt/qemu/*.log | head -n 1 | xargs -r tail -n 8`).catch((cause) =>
        this.#console(cause)
      );
      print(`${Deno.inspect(error)}\nLogs of ${this.host.name}:\n${logs}\n`);
      throw error;
    }
  }

  /** What can still be learned of a host that no longer responds. */
  async #console(cause: unknown): Promise<string> {
    assert.ok(this.host instanceof RealHost);
    return `${cause}\nIts console:\n${await this.host.consoleTail()}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.tunnel[Symbol.asyncDispose]();
    await Deno.remove(this.scratch, { recursive: true });
  }
}
