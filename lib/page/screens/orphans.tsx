// SPDX-License-Identifier: GPL-2.0-or-later
/** What can be done with a disk that no VM has. */
import { amount } from "../../cli/output/human.ts";
import { isPerHost } from "../../client/pool_files.ts";
import type { PoolItem } from "../../client/storage.ts";
import type { PoolFile, TrashedOrphans } from "../../model/api.gen.ts";
import { readVm } from "../actions/definitions.ts";
import { ask } from "../live/api.ts";
import { call, type PlannedCall } from "../live/calls.ts";
import { cluster } from "../live/store.ts";
import { vmWords } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import type { Offer } from "../parts/list.tsx";
import { attachedDisk, attaching } from "./vm_disks.tsx";
import { VmField } from "../widgets/vms.tsx";
import { confirmed } from "../objects/common.tsx";
import { invalid } from "../objects/values.ts";

export function orphanOffers(pool: PoolItem, file: PoolFile, host: string | undefined): readonly Offer[] {
  const { uuid } = pool;
  const { path } = file;
  const name = path.slice(pool.name.length + 1);
  const ownHost = isPerHost(pool) ? host : undefined;
  const offers: Offer[] = [{ label: "Attach", may: "operator", run: () => attach(path, ownHost) }];
  if (pool.kind !== "lvm") {
    offers.push(confirmed("Trash", path, {
      isDangerous: true,
      call: trashing(uuid, file, host),
      words: ["storage", "trash", path, ...flags({ host: ownHost && cluster.hostName(ownHost) })],
      effects: ["No VM has this disk. You can restore it from the trash until its entry expires."],
      done: `${path} is in the trash.`,
      override: {
        flag: "--now",
        label: "Skip the trash",
        call: call("POST /storage/{uuid}/trash", {
          uuid,
          body: { files: [{ path, id: file.id }], host, now: true },
        }),
        effects: ["No VM has this disk. It is deleted permanently."],
        done: `${path} was deleted.`,
      },
    }));
  }
  if (pool.kind === "lvm" || pool.kind === "rbd") {
    offers.push(confirmed("Delete", `volume ${name}`, {
      confirmWith: name,
      call: call("DELETE /storage/{uuid}/volumes", { uuid, query: { name } }),
      words: ["storage", "delete", path],
      effects: ["Its data is deleted permanently."],
      done: `Volume ${name} was deleted.`,
    }));
  }
  return offers;
}

function trashing(
  uuid: string,
  { path, id }: PoolFile,
  host: string | undefined,
): PlannedCall<TrashedOrphans> {
  const input = { uuid, body: { files: [{ path, id }], host } };
  return {
    async preview(signal) {
      const { items } = await ask("POST /storage/{uuid}/trash?dry_run=true", { ...input, signal });
      const steps = items.flatMap(({ files, size }) => [
        ...files.map((file) => `${file} goes to the trash`),
        `${amount(size)} will be free once that is emptied`,
      ]);
      return { steps, warnings: [], send: call("POST /storage/{uuid}/trash", input).send };
    },
  };
}

/** @param host only its VMs reach the disk */
function attach(path: string, host: string | undefined): void {
  showForm({
    title: `Attach ${path}`,
    action: "Attach",
    initial: { vm: "", managed: true as boolean },
    fields: () => [
      { key: "vm", label: "VM", isRequired: true, widget: VmField },
      { key: "managed", label: "Delete it with the VM" },
    ],
    plan({ vm: typed, managed }) {
      const [vm, namesake] = cluster.vmsByName.filter(({ name, uuid }) => typed === name || typed === uuid);
      if (vm === undefined || namesake) throw invalid("vm", "Choose one of the VMs");
      if (host && vm.host !== host) {
        throw invalid("vm", `Only VMs on ${cluster.hostName(host)} reach this disk`);
      }
      const disk = attachedDisk(path, { managed });
      const planned: PlannedCall = {
        async preview(signal) {
          const { check, send } = attaching(await readVm(vm.uuid), disk);
          return { steps: [], warnings: await check?.(signal) ?? [], send };
        },
      };
      return {
        call: planned,
        words: ["vm", "update", ...vmWords([vm]), ...flags({ disk })],
        effects: [`${vm.name} gets the disk with its data.`],
        done: `The disk was attached to ${vm.name}.`,
      };
    },
  });
}
