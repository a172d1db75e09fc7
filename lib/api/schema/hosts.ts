// SPDX-License-Identifier: GPL-2.0-or-later
import { HOST_PARTS } from "../../model/cluster/host_condition.ts";
import { flag, int64, text, timestamp, Uuid } from "../../wire/fields.ts";
import { CpuarchSchema, figure, HostCpudefSchema, HostSchema, HostStateSchema } from "../../wire/hosts.ts";
import * as z from "../../wire/zod.ts";

/** The prototype does not have this field. */
const conditions = z.array(
  z.object({
    part: z.enum(HOST_PARTS).openapi({
      description:
        "`serf`: Serf cannot reach the host, or the answering host has no agent. `virtxd`: it does not " +
        "answer two other hosts. `libvirt`, `storage`: the host itself reports that they do not answer",
    }),
    reason: text("In words, as the end of a sentence about the host"),
    since: timestamp("When the answering host learned of it"),
  }).openapi("HostCondition"),
).openapi({
  description:
    "The known faults of the host. All hosts learn them within 20 s. A host without a Serf agent " +
    "stays active. While virtxd or libvirt is unavailable, the state of its VMs is unknown (runstate " +
    "0)",
});
const seen = timestamp("The last heartbeat, by the clock of the answering host");
const api = text("URL of its API for other hosts, or empty if unknown");
const storage = text("The id of its shared storage. Missing if unknown").optional();
const version = text("Version of virtxd on the host. Missing if unknown").optional();
const capabilities = z.array(z.string()).optional().openapi({
  description: "What the host can do, such as backup_jobs. Only names that the answering host knows are " +
    "listed. Missing if unknown",
});
const runs = z.enum(["prototype"]).optional().openapi({
  description:
    "Set if the host runs openSUSE/virtx, which ignores the trash and the records of who owns a VM or a disk",
});

const gone = flag(
  "Set if Serf does not know the host. It stays here until an administrator removes it",
).optional();

const signer = flag(
  "Set on the CA holders, which admit hosts and issue tokens",
).optional();

const unsigned = flag(
  "Set if the host does not sign the definitions of its VMs, although the cluster is secure. As long as there " +
    "is one, all hosts take definitions without a signature from the shared storage",
).optional();

const standing = { seen, api, storage, version, capabilities, gone, signer, unsigned, runs };

/** A host, and what the answering host knows of it. */
export const HostAnswerSchema = HostSchema.extend({
  conditions,
  ...standing,
  storageavailable: int64(
    "Free space on the shared storage as the answering host sees it, MiB. Missing if unknown",
  ).optional(),
}).openapi("Host");

export const HostListSchema = z.object({
  items: z.array(z.object({
    uuid: Uuid,
    fields: z.object({
      name: text("Host name"),
      cpuarch: CpuarchSchema,
      cpudef: HostCpudefSchema,
      cstate: HostStateSchema,
      memoryavailable: figure("Memory that is left if all VMs run and no cache shrinks, MiB"),
      memoryheadroom: figure("Memory left for more guests, MiB; see MemoryBudget").optional(),
      memorycapacity: figure("memorytotal times the overcommit ratio, MiB").optional(),
      hpavailable: figure("Hugepages that further VMs can have, MiB"),
      osid: text("ID of os-release(5)"),
      osv: text("VERSION_ID of os-release(5)"),
      ts: timestamp("When this was measured"),
      conditions,
      memorytotal: figure("All memory without hugepages, MiB; 0: unknown"),
      hptotal: figure("All hugepages, MiB"),
      cputotal: figure("All CPUs together, MHz; 0: unknown"),
      vms: int64("How many VMs it has"),
      ...standing,
    }).openapi("HostListFields"),
  })),
  next: text("The cursor of the next page; absent on the last").optional(),
}).openapi("HostList");
