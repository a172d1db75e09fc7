// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { IPMITOOL } from "../../lib/features/ha/server/fence/ipmi.ts";
import { awaitedLater } from "../../lib/std/background.ts";
import { run } from "../../scripts/command.ts";
import { until } from "../../scripts/lab/until.ts";
import { type Certified, certified } from "../unit/pki/support/people.ts";
import { TempDir } from "./temp_dir.ts";

export const BMC_USER = "fencer", BMC_PASSWORD = "Tr0ub4dor-bmc";

/** The machine behind a controller. */
export interface Machine {
  readonly uuid: string;
  isOn(): Promise<boolean>;
  turn(to: "on" | "off"): Promise<void>;
}

/** A machine that only remembers the state of its power. */
export function emptyMachine(uuid: string = crypto.randomUUID()): Machine {
  let isOn = true;
  return {
    uuid,
    isOn: () => Promise.resolve(isOn),
    turn: (to) => Promise.resolve(void (isOn = to === "on")),
  };
}

/** The management controller of some machines, which speaks Redfish (DMTF DSP0266). */
export class RedfishBmc implements AsyncDisposable {
  /** Method and path of each request, and the type of each reset. */
  readonly requests: string[] = [];
  /** While this is set, resets are accepted and have no effect. */
  isStuck = false;
  /** If set, it answers in the place of the controller. */
  answer: ((path: string) => Response | undefined) | undefined;
  readonly #server: Deno.HttpServer<Deno.NetAddr>;
  #switching: Promise<void> = Promise.resolve();
  #isSwitchingOff = false;

  private constructor(public machines: readonly Machine[], hostname: string, readonly identity: Certified) {
    const { cert, key } = identity;
    this.#server = Deno.serve({ hostname, port: 0, cert, key, onListen() {} }, (asked) => this.#serve(asked));
  }

  /** @param identity its certificate. By default one that it has made itself */
  static async start(
    machines: readonly Machine[],
    { hostname = "127.0.0.1", identity }: { readonly hostname?: string; readonly identity?: Certified } = {},
  ): Promise<RedfishBmc> {
    return new RedfishBmc(machines, hostname, identity ?? await certified("bmc"));
  }

  get address(): string {
    return `redfish://${this.#server.addr.hostname}:${this.#server.addr.port}`;
  }

  get fingerprint(): string {
    return new X509Certificate(this.identity.cert).fingerprint256;
  }

  /** The types of the resets that it was asked for. */
  get resets(): readonly string[] {
    return this.requests.filter((request) => !request.includes(" "));
  }

  /** Waits until the machines have done what they were told. */
  async idle(): Promise<void> {
    await this.#switching;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#server.shutdown();
    await this.idle();
  }

  async #serve(request: Request): Promise<Response> {
    const { pathname } = new URL(request.url), path = pathname.replace(/\/$/, "");
    this.requests.push(`${request.method} ${pathname}`);
    if (request.headers.get("authorization") !== `Basic ${btoa(`${BMC_USER}:${BMC_PASSWORD}`)}`) {
      return new Response(null, { status: 401 });
    }
    const special = this.answer?.(pathname);
    if (special) return special;
    const pathOf = (at: number) => `/redfish/v1/Systems/System.Embedded.${at + 1}`;
    if (path === "/redfish/v1/Systems") {
      return Response.json({ Members: this.machines.map((_, at) => ({ "@odata.id": pathOf(at) })) });
    }
    for (const [at, machine] of this.machines.entries()) {
      const target = `${pathOf(at)}/Actions/ComputerSystem.Reset`;
      if (path === target && request.method === "POST") return this.#reset(machine, await request.json());
      if (path !== pathOf(at)) continue;
      return Response.json({
        "@odata.id": path,
        UUID: machine.uuid.toUpperCase(),
        PowerState: this.#isSwitchingOff ? "PoweringOff" : await machine.isOn() ? "On" : "Off",
        Actions: { "#ComputerSystem.Reset": { target } },
      });
    }
    return new Response(null, { status: 404 });
  }

  /** As real ones do, it answers before the power has changed. */
  #reset(machine: Machine, { ResetType: type }: { readonly ResetType: string }): Response {
    if (type !== "On" && type !== "ForceOff") return new Response(null, { status: 400 });
    this.requests.push(type);
    if (this.isStuck) return new Response(null, { status: 204 });
    this.#isSwitchingOff = type === "ForceOff";
    this.#switching = awaitedLater(this.#switching.then(async () => {
      await machine.turn(type === "On" ? "on" : "off");
      this.#isSwitchingOff = false;
    }));
    return new Response(null, { status: 204 });
  }
}

/** The same controller by IPMI: ipmi_sim(1) of OpenIPMI, for its first machine. */
export class IpmiBmc implements AsyncDisposable {
  private constructor(readonly address: string, readonly held: AsyncDisposableStack) {}

  static async start(redfish: RedfishBmc): Promise<IpmiBmc> {
    await using held = new AsyncDisposableStack();
    const directory = held.use(await TempDir.create());
    const { hostname, port: redfishPort } = new URL(redfish.address);
    const free = Deno.listenDatagram({ hostname, port: 0, transport: "udp" });
    const { port } = free.addr as Deno.NetAddr;
    free.close();
    const system = `https://${hostname}:${redfishPort}/redfish/v1/Systems/System.Embedded.1`;
    // ipmi_sim calls this with "get power" or "set power 0".
    const chassis = `#!/bin/sh
ask() { curl -sk --noproxy '*' -u '${BMC_USER}:${BMC_PASSWORD}' "$@"; }
case "$1 $2" in
"get power") if ask ${system} | grep -q '"Off"'; then echo power:0; else echo power:1; fi ;;
"set power") [ "$3" = 0 ] && type=ForceOff || type=On
  ask -d "{\\"ResetType\\":\\"$type\\"}" ${system}/Actions/ComputerSystem.Reset ;;
esac\n`;
    const groups = (redfish.machines[0]?.uuid ?? "").split("-");
    const guid = groups.map((group, at) => at < 3 ? group.match(/../g)?.reverse().join("") : group).join("");
    const lan = [
      'name "bmc"',
      "set_working_mc 0x20",
      "startlan 1",
      `addr ${hostname} ${port}`,
      "priv_limit admin",
      `guid ${guid}`,
      "endlan",
      `chassis_control "${directory.at("chassis")}"`,
      `user 2 true "${BMC_USER}" "${BMC_PASSWORD}" operator 10 md5`,
    ];
    const commands = [
      "mc_setbmc 0x20",
      "mc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02",
      `mc_set_guid 0x20 ${guid}`,
      "mc_enable 0x20",
    ];
    await Deno.writeTextFile(directory.at("chassis"), chassis, { mode: 0o755 });
    await Deno.writeTextFile(directory.at("lan.conf"), lan.join("\n") + "\n");
    await Deno.writeTextFile(directory.at("bmc.emu"), commands.join("\n") + "\n");
    const args = ["-n", "-c", directory.at("lan.conf"), "-f", directory.at("bmc.emu"), "-s", directory.path];
    held.use(new Deno.Command("ipmi_sim", { args, stdin: "null", stdout: "null", stderr: "null" }).spawn());
    const login = ["-I", "lanplus", "-C", "3", "-L", "OPERATOR", "-U", BMC_USER, "-P", BMC_PASSWORD];
    const ask = [IPMITOOL, ...login, "-N", "1", "-R", "1", "-H", hostname, "-p", `${port}`, "raw", "6", "1"];
    await until("ipmi_sim to answer", async () => (await run(ask)).code === 0 || undefined, 60_000);
    return new IpmiBmc(`ipmi://${hostname}:${port}`, held.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.held.disposeAsync();
  }
}
