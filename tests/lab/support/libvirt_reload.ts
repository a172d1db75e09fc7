// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";

/**
 * Returns a function that waits until the libvirt of a secure lab's host has read its certificates again.
 * A test must not ask by TLS meanwhile: libvirtd 9.0 can crash if that happens during a handshake.
 */
export async function watchReload(host: LabHost): Promise<(timeoutMs: number) => Promise<unknown>> {
  const count = async () =>
    (await host.exec(["cat", "/var/log/virtxd.log"])).split("libvirt uses the certificates").length;
  const before = await count();
  return (timeoutMs) =>
    until(
      `libvirt of ${host.name} to reload`,
      async () => await count() > before || undefined,
      timeoutMs,
      100,
    );
}
