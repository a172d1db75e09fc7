// SPDX-License-Identifier: GPL-2.0-or-later
import type { LiveAction } from "../domain_xml/live/difference.ts";
import { VirtxError } from "../model/error.ts";
import { Affect, ErrorCode, MetadataType, TypedParameterType } from "./bindings/constants.ts";
import type { Domain } from "./bindings/domain.ts";
import { cString } from "./bindings/memory.ts";
import { encodeTypedParameters } from "./bindings/typed_params_encode.ts";

/** VIR_DOMAIN_DEVICE_MODIFY_FORCE. */
const DEVICE_MODIFY_FORCE = 4;

/**
 * Changes a running guest, and leaves its definition as it is. libvirt waits up to 5 s for a guest to give a
 * device up, and then returns although the guest may still have it.
 */
export function carryOut(domain: Domain, action: LiveAction): Promise<unknown> {
  const { live } = Affect;
  switch (action.kind) {
    case "attach":
      return domain.call((libvirt, d) => libvirt.virDomainAttachDeviceFlags(d, cString(action.xml), live));
    case "detach":
      return domain.call((libvirt, d) => libvirt.virDomainDetachDeviceFlags(d, cString(action.xml), live));
    case "update": {
      const flags = action.isForced ? live | DEVICE_MODIFY_FORCE : live;
      return domain.call((libvirt, d) => libvirt.virDomainUpdateDeviceFlags(d, cString(action.xml), flags));
    }
    case "iothread":
      return domain.call((libvirt, d) => libvirt.virDomainAddIOThread(d, action.id, live));
    case "vcpus":
      return domain.call((libvirt, d) => libvirt.virDomainSetVcpusFlags(d, action.count, live)).catch(
        (error) => {
          // For a CPU, libvirt calls the end of its wait an error.
          if (!(error instanceof VirtxError) || error.libvirt?.code !== ErrorCode.operationTimeout) {
            throw error;
          }
        },
      );
    case "balloon":
      return domain.call((libvirt, d) => libvirt.virDomainSetMemoryFlags(d, BigInt(action.mib * 1024), live));
    case "limits": {
      const type = TypedParameterType.ullong;
      const limits = encodeTypedParameters([
        { name: "total_iops_sec", type, value: action.iops },
        { name: "total_bytes_sec", type, value: action.bandwidth * 2 ** 20 },
      ]);
      return domain.call((libvirt, d) =>
        libvirt.virDomainSetBlockIoTune(d, cString(action.disk), limits, 2, live)
      );
    }
    case "title":
    case "description": {
      const [type, text] = [MetadataType[action.kind], cString(action.text)];
      return domain.call((libvirt, d) => libvirt.virDomainSetMetadata(d, type, text, null, null, live));
    }
  }
}
