// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmUseCases } from "../vm/interfaces/use_cases.ts";

/** For --compat 0.1: creates and updates allow duplicate names without being asked. */
export function withDuplicateNames(vms: VmUseCases): VmUseCases {
  const allowing = <Options>(options: Options): Options => ({ ...options, duplicateName: true });
  return {
    ...vms,
    create: (options, ...others) => vms.create(allowing(options), ...others),
    checkCreate: (options, ...others) => vms.checkCreate(allowing(options), ...others),
    update: (uuid, options, ...others) => vms.update(uuid, allowing(options), ...others),
    checkUpdate: (uuid, options, ...others) => vms.checkUpdate(uuid, allowing(options), ...others),
  };
}
