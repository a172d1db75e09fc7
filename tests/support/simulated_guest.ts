// SPDX-License-Identifier: GPL-2.0-or-later
import { markChange, readMark, withMark } from "../../lib/domain_xml/marks.ts";
import { DomainState, ErrorCode, PausedReason } from "../../lib/libvirt/bindings/constants.ts";
import type { AgentReaction } from "../../lib/libvirt/guest_agents.ts";
import { VirtxError } from "../../lib/model/error.ts";
import { VirtualTime } from "./virtual_time.ts";

/** A running guest as libvirt shows it, on virtual time. Its agent does one thing at a time. */
export class SimulatedGuest {
  readonly time = new VirtualTime();
  xml = "<domain><metadata/></domain>";
  hasAgent = true;
  isActive = true;
  isPaused = false;
  isFrozen = false;
  /** How long a freeze takes. */
  freezeMs = 0;
  /** `fails` leaves it unfrozen, and `expires` ends the freeze early, like Windows. */
  fault: "fails" | "expires" | undefined;
  /** The agent answers nothing before this time. */
  busyUntil = 0;
  readonly calls: string[] = [];

  get mark(): string | undefined {
    return readMark(this.xml, "frozen");
  }

  /** Lets time pass in small steps, so that promises settle between them. */
  async pass(ms: number): Promise<void> {
    for (let left = ms; left >= 0; left -= 100) await this.time.pass(Math.min(left, 100));
  }

  readonly hypervisor = {
    definition: () => Promise.resolve(this.xml),
    liveXml: () => {
      const state = this.hasAgent ? "connected" : "disconnected";
      const channel = `<channel><target name="org.qemu.guest_agent.0" state="${state}"/></channel>`;
      return Promise.resolve(`<domain><devices>${channel}</devices></domain>`);
    },
    setMetadata: (_uuid: string, { xml }: Pick<ReturnType<typeof markChange>, "xml">) =>
      Promise.resolve(void (this.xml = withMark(this.xml, "frozen", xml?.replace(/<.*?>|\n/g, "")))),
    isActive: () => Promise.resolve(this.isActive),
    state: () =>
      Promise.resolve({
        state: this.isPaused ? DomainState.paused : DomainState.running,
        reason: PausedReason.user,
      }),
    suspend: () => Promise.resolve(void (this.isPaused = true)),
    resume: () => Promise.resolve(void (this.isPaused = false)),
    agents: {
      ping: () => this.#react(20),
      poll: (_uuid: string, limitS: number) => this.#react(limitS),
      freeze: async () => {
        this.calls.push("freeze");
        if (this.isFrozen) throw new VirtxError("refused", "the agent is in frozen state");
        this.busyUntil = this.time.now() + this.freezeMs;
        this.isFrozen = this.fault !== "fails";
        if (await this.#react(5) === "silent") throw new VirtxError("no_guest_agent", "no answer");
      },
      thaw: async () => {
        if (await this.#react(5) === "silent") throw new VirtxError("no_guest_agent", "no answer");
        this.calls.push("thaw");
        const wasFrozen = this.isFrozen;
        this.isFrozen = false;
        if (wasFrozen && this.fault === "expires") throw new VirtxError("refused", "couldn't hold writes");
        return wasFrozen ? 1 : 0;
      },
    },
  };

  async #react(limitS: number): Promise<AgentReaction> {
    if (!this.isActive || this.isPaused) {
      const libvirt = { code: ErrorCode.operationInvalid };
      throw Object.assign(new VirtxError("refused", "domain is not running"), { libvirt });
    }
    const busyMs = this.hasAgent ? this.busyUntil - this.time.now() : Infinity;
    if (busyMs > 0) {
      await new Promise<void>((resolve) => this.time.after(Math.min(busyMs, 1_000 * limitS), resolve));
    }
    if (busyMs > 1_000 * limitS) return "silent";
    return this.isFrozen ? "refused" : "answered";
  }
}
