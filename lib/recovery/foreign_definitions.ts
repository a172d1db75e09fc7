// SPDX-License-Identifier: GPL-2.0-or-later
import { loadConfig } from "../daemon/config.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import { reachesOut } from "../domain_xml/checks/trust.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import type { Credentials } from "../pki/credentials.ts";
import { CurrentCredentials } from "../pki/current_credentials.ts";
import type { Tree } from "../posix/tree.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { RecordSeal } from "../registry/record_seal.ts";
import { Registry } from "../registry/registry.ts";
import { SeenNumbers } from "../registry/seen_numbers.ts";
import { systemClock } from "../std/clock.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";

/** The programs with which libvirt runs guests on this host. */
async function localEmulators(): Promise<readonly string[]> {
  const { libvirtUri: uri } = (await loadConfig({ values: new Map() }, {})).values;
  await using hypervisor = await Hypervisor.open({ uri, log: silentLogger });
  return parseCapabilities(await hypervisor.capabilities()).guests.map(({ emulator }) => emulator);
}

/**
 * Signs the definitions of old hosts whose authority is lost, so that this cluster accepts them. Nobody can
 * tell who has written them. So only those are signed that have nothing but what every operator may give a
 * guest. The others stay refused until an administrator has read them.
 */
export async function signHarmlessDefinitions(
  tree: Tree,
  hosts: readonly string[],
  credentials: Credentials,
): Promise<void> {
  const emulators = await localEmulators();
  const numbers = `${STATE_DIRECTORY}/seen-recovery.json`; // virtxd has its own
  {
    await using seen = await SeenNumbers.open(numbers, silentLogger);
    const seal = new RecordSeal({
      kind: "definition",
      credentials: new CurrentCredentials(credentials),
      seen,
      clock: systemClock,
      isRequired: () => true,
    });
    for (const hostUuid of hosts) {
      const registry = new Registry({ tree, hostUuid, seal });
      for (const vm of await registry.list()) {
        const xml = await registry.skim(vm) ?? "";
        const found = ifReadable(() => reachesOut(xml, { emulators, allowsDevice: () => false }));
        if (found?.length === 0) await registry.write(vm, xml);
      }
    }
  }
  await unlessMissing(Deno.remove(numbers));
}
