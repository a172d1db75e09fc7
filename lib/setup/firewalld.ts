// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { BRIDGE_PREFIX } from "../model/network.ts";
import { runTool } from "../posix/run_tool.ts";
import { ownAddresses } from "../posix/this_machine.ts";
import type { SetupTools } from "./setup_tools.ts";

const FIREWALL_CMD = { path: "/usr/bin/firewall-cmd", from: "firewalld", timeoutMs: 120_000, answers: true };
const BRIDGES = `${BRIDGE_PREFIX}+`;

/** Both configurations are changed, because a reload would drop the runtime rules of other programs. */
const CONFIGURATIONS: readonly (readonly string[])[] = [[], ["--permanent"]];

/**
 * Lets the guests of managed networks through a running firewalld. Our own nftables rules keep them from the
 * host. A zone that an administrator has chosen for the bridges stays.
 * @param web also opens this port, in the zone of this address
 * @throws VirtxError unavailable: that port cannot be opened
 */
export async function openFirewalld(
  tools: SetupTools,
  web?: { readonly address: string; readonly port: number },
): Promise<void> {
  if (!await tools.systemd?.isActive("firewalld")) return;
  try {
    const bridgeZone = await zoneOf(BRIDGES) ?? await zoneOf(BRIDGES, "--permanent") ?? "trusted";
    await add(tools, bridgeZone, `interface=${BRIDGES}`, [`--get-zone-of-interface=${BRIDGES}`]);
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    tools.report.line(`Warning: firewalld may block guests on managed networks: ${error.message}`);
  }
  if (web === undefined) return;
  const device = ownAddresses().find(({ address }) => address === web.address)?.device;
  const zone = device && await zoneOf(device) || await firewallCmd("--get-default-zone");
  const port = `port=${web.port}/tcp`;
  await add(tools, zone, port, [`--zone=${zone}`, `--query-${port}`]);
}

/** Takes our bridges out of their zone. The web UI's port stays open, since others may use it by now. */
export async function closeFirewalld({ systemd, report }: SetupTools): Promise<void> {
  if (!await systemd?.isActive("firewalld")) return;
  for (const configuration of CONFIGURATIONS) {
    const zone = await zoneOf(BRIDGES, ...configuration);
    if (zone) await firewallCmd(...configuration, `--zone=${zone}`, `--remove-interface=${BRIDGES}`);
  }
  report.step("closed", "firewalld", `interface ${BRIDGES}`);
}

/** @param query succeeds if there is nothing to do */
async function add(
  { report, undoLast }: SetupTools,
  zone: string,
  item: string,
  query: readonly string[],
): Promise<void> {
  let isChanged = false;
  for (const configuration of CONFIGURATIONS) {
    if ((await runTool(FIREWALL_CMD, [...configuration, ...query])).code === 0) continue;
    await firewallCmd(...configuration, `--zone=${zone}`, `--add-${item}`);
    undoLast(async () => void await firewallCmd(...configuration, `--zone=${zone}`, `--remove-${item}`));
    isChanged = true;
  }
  report.step(isChanged ? "opened" : "kept", "firewalld", `${item.replace("=", " ")} in the zone ${zone}`);
}

async function zoneOf(device: string, ...configuration: string[]): Promise<string | undefined> {
  const { code, stdout } = await runTool(FIREWALL_CMD, [
    ...configuration,
    `--get-zone-of-interface=${device}`,
  ]);
  return code === 0 ? stdout.trim() : undefined;
}

async function firewallCmd(...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runTool(FIREWALL_CMD, args);
  if (code === 0) return stdout.trim();
  throw new VirtxError("unavailable", `firewall-cmd ${args.join(" ")} failed: ${stderr || stdout.trim()}`);
}
