// SPDX-License-Identifier: GPL-2.0-or-later
export const AGENT_SERVICE = "virtxd-network";

/** Where the agent keeps its files. @param testRoot replaces the system's directories */
export function agentPaths(
  testRoot?: string,
): Readonly<Record<"run" | "socket" | "plan" | "dnsmasq", string>> {
  const run = `${testRoot ?? "/run"}/${AGENT_SERVICE}`;
  return {
    run,
    socket: `${run}/private/socket`,
    plan: `${testRoot ?? "/var/lib"}/${AGENT_SERVICE}/plan.json`,
    // The prefix of dnsmasq's files. Its AppArmor profile lets it read libvirt's directory, not ours.
    dnsmasq: testRoot === undefined ? "/var/lib/libvirt/dnsmasq/vtx." : `${run}/`,
  };
}
