// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { GuestConsole } from "../../../scripts/lab/guest_console.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { askGuest, GUEST_MS } from "./ask_guest.ts";
import type { CliHost } from "./cli_host.ts";
import { installServingGuest } from "./lab_daemon.ts";

/** The VM web1 on virt1, whose guest has an agent and the drivers for memory, and a look into that guest. */
export class ServingGuest implements AsyncDisposable {
  #terminal: GuestConsole | undefined;
  #asked = 0;

  private constructor(readonly cli: CliHost, readonly uuid: string) {}

  /** Creates and starts it. @param flags of vm create */
  static async start(cli: CliHost, flags = ""): Promise<ServingGuest> {
    await installServingGuest(cli.host, "/vms/ds/web1.qcow2");
    const usual = "--name web1 --host virt1 --cpu-model maximum --memory 384MiB --net bridge=br0 -q";
    await cli.must(`virtx vm create ${usual} --disk path=/vms/ds/web1.qcow2,man=managed --start ${flags}`);
    return await ServingGuest.find(cli, "web1");
  }

  /** The guest of any VM that runs on this host, when it is up. */
  static async find(cli: CliHost, name: string): Promise<ServingGuest> {
    const uuid = await cli.must(`virtx vm get ${name} -o 'template={uuid}'`);
    const guest = new ServingGuest(cli, uuid.trim());
    await guest.follow(cli.host);
    return guest;
  }

  /** Opens the console again, after a start or a migration, and waits until the guest is up. */
  async follow(host: LabHost): Promise<void> {
    await (await this.#open(host)).up(2 * GUEST_MS);
  }

  /** Like {@link follow}, for a guest that has not booted again. It is silent, so it is asked at once. */
  async rejoin(host: LabHost): Promise<void> {
    const terminal = await this.#open(host);
    await terminal.send("status");
    await terminal.up(2 * GUEST_MS);
  }

  /** Runs a line in the guest, perhaps more than once, and returns its output in one line. */
  async run(line: string): Promise<string> {
    assert.ok(this.#terminal);
    const mark = `n${++this.#asked}`;
    const answer = new RegExp(`guest ran: ${mark} (.*)\\.\\r*\\n`);
    return ((await askGuest(this.#terminal, `run echo ${mark}; ${line}`, answer))[1] ?? "").trim();
  }

  /** Repeats a line in the guest until its output matches. */
  async shows(line: string, pattern: RegExp): Promise<void> {
    let last = "";
    await until(
      `${line} to show ${pattern}`,
      async () => pattern.test(last = await this.run(line)) || undefined,
      GUEST_MS,
      500,
    )
      .catch((error) => assert.fail(`${error}; the guest says: ${last}`));
  }

  /** What the next start changes, by the host that has the VM. */
  async pending(): Promise<readonly string[]> {
    const ask = async () =>
      JSON.parse(await this.cli.must(`virtx vm get ${this.uuid} -o json`)).pending ?? undefined;
    return (await until<{ what: string }[]>("the host to tell", ask, GUEST_MS)).map(({ what }) => what);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#terminal?.[Symbol.asyncDispose]();
  }

  async #open(host: LabHost): Promise<GuestConsole> {
    await this.#terminal?.[Symbol.asyncDispose]();
    return this.#terminal = await GuestConsole.open(host, this.uuid);
  }
}
