// SPDX-License-Identifier: GPL-2.0-or-later
/** A host that `virtxd install` sets up: it runs without Serf, and has a CA if it serves HTTPS. */
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { Libc } from "../posix/libc.ts";
import { programPath } from "../posix/program_path.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { singleHostSettings } from "./daemon_settings.ts";
import {
  certifiableNames,
  examineBasics,
  examinePorts,
  findAddress,
  type HostPlan,
  VIRTXD_PORTS,
} from "./examination.ts";
import type { Problems } from "./problems.ts";
import { serviceUnit } from "./service_unit.ts";

export interface SingleHostPlan extends Pick<HostPlan, "uuid" | "name" | "names" | "program"> {
  readonly unit: string;
  /** Where it serves HTTPS, if it does. */
  readonly web: { readonly address: string; readonly port: number } | undefined;
}

/**
 * Checks what a single host needs. Changes nothing.
 * @param problems receives what has to be changed first
 * @returns undefined if libvirt does not answer
 */
export async function planSingleHost(
  options: {
    readonly web: boolean;
    readonly address?: string | undefined;
    readonly createsStorage?: boolean;
  },
  problems: Problems,
): Promise<SingleHostPlan | undefined> {
  using libc = Libc.open();
  const name = libc.readKernelFile("/proc/sys/kernel/hostname").trim();
  const program = await programPath();
  const address = options.web ? await findAddress(libc, options.address, problems) : undefined;
  const { port, listen, ...settings } = singleHostSettings(
    await readIfAny(DEFAULT_CONFIG_PATH) ?? "",
    address,
  );
  problems.add(...settings.problems);
  const host = await examineBasics(settings.libvirtUri, problems, options);
  if (address !== undefined) {
    const [api, peers] = VIRTXD_PORTS;
    await examinePorts(address, problems, [{ ...api, port }, { ...peers, port: settings.hostPort }]);
  }
  return host && {
    uuid: host.uuid,
    name,
    names: certifiableNames(name, host),
    program,
    unit: serviceUnit(program, { isAlone: true, listen }),
    web: address === undefined ? undefined : { address, port },
  };
}
