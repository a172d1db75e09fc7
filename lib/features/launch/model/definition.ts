// SPDX-License-Identifier: GPL-2.0-or-later
import { networkOf } from "../../../model/network.ts";
import type { Vmdef } from "../../../model/vm.ts";
import { DEFAULT_NETWORK } from "./defaults.ts";

/** What a launch has yet to create. */
export interface Missing {
  readonly image: boolean;
  readonly network: boolean;
}

/** The part of a definition that can be checked and placed before its image and network exist. */
export function withoutMissing(vmdef: Vmdef, missing: Missing): Vmdef {
  const { image: _image, linked: _linked, ...emptyDisk } = vmdef.osdisk;
  return {
    ...vmdef,
    ...missing.image && { osdisk: emptyDisk },
    ...missing.network && { nets: vmdef.nets.filter((net) => networkOf(net) !== DEFAULT_NETWORK) },
  };
}

/** The field of a verdict's obstacles and warnings that are about the host rather than the VM. */
export const HOST_FIELD = "host";
