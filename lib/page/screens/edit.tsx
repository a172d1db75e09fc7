// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useLayoutEffect } from "preact/hooks";
import type { DefinitionFlags } from "../../cli/definition/flags.ts";
import { formatSize } from "../../cli/output/units.ts";
import { DiskDevice } from "../../model/enums.ts";
import { isKeptNet } from "../../model/definition/kept.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import { allDisks, vcpus, type Vmdef } from "../../model/vm.ts";
import { escaped } from "../parts/flags.ts";
import { Field } from "../parts/forms.tsx";
import { IsoField } from "../parts/iso_field.tsx";
import { Icon } from "../parts/icon.tsx";
import { networkTitle, networkWord, useNetworks } from "../parts/network_choices.ts";
import { usePoolChoices } from "../parts/pool_choices.ts";
import { capitalised } from "../parts/states.tsx";
import { SizeField } from "../widgets/units.tsx";
import { DefinitionForm, type Editing, type VmFormProps } from "./definition_form.tsx";
import { flagWords, newDiskWord, nicTitle, sizeWord } from "./form_parts.tsx";
import { type Nic, NicFields, nicOf, nicWord } from "./nic_fields.tsx";

/** Only what the user has changed. So it can be applied to a definition that somebody else has changed. */
interface Changes {
  readonly fields: Readonly<Partial<Record<keyof ReturnType<typeof fieldsOf>, string | undefined>>>;
  /** The new sizes of disks, by their paths. */
  readonly sizes: Readonly<Record<string, string | undefined>>;
  /** The paths of disks, and the MAC addresses of interfaces. */
  readonly removed: readonly string[];
  readonly newDisks: readonly { readonly size: string; readonly pool: string }[];
  readonly newNets: readonly Nic[];
  /** By MAC address. */
  readonly nics: Readonly<Record<string, Partial<Nic>>>;
}

const NO_CHANGES: Changes = { fields: {}, sizes: {}, removed: [], newDisks: [], newNets: [], nics: {} };

function fieldsOf(def: Vmdef) {
  return {
    name: def.name,
    description: def.description ?? "",
    cpus: String(def.cpudef.online ?? vcpus(def.cpudef)),
    memory: formatSize(def.memory.total, ""),
    cdrom: allDisks(def).find(({ device }) => device === DiskDevice.cdrom)?.path ?? "",
  };
}

/** Changes a VM's name, size and devices. */
export function EditForm(props: VmFormProps): JSX.Element {
  return (
    <DefinitionForm
      {...props}
      unchanged={NO_CHANGES}
      flagsOf={flagsOf}
      wordsOf={(changes, def) => flagWords(flagsOf(changes, def))}
      faultsOf={({ issues }) =>
        new Map(
          issues.filter(({ field }) => /^--(name|description|cpus|memory|cdrom)$/.test(field))
            .map((issue) => [issue.field, issue]),
        )}
    >
      {(editing) => <Fields host={props.vm.host} {...editing} />}
    </DefinitionForm>
  );
}

function flagsOf({ fields, sizes, removed, newDisks, newNets, nics }: Changes, def: Vmdef): DefinitionFlags {
  const paths = allDisks(def).map(({ path }) => path);
  const resized = paths.flatMap((path) => {
    const size = sizes[path];
    return size === undefined || removed.includes(path) ? [] : `${escaped(path)},size=${sizeWord(size)}`;
  });
  const changed = def.nets.filter(({ mac }) => nics[mac] && !removed.includes(mac)).map((net) => {
    const before = nicOf(net, def.vlanid);
    return `${nicWord({ ...before, ...nics[net.mac] }, before)},mac=${net.mac}`;
  });
  return {
    ...fields,
    memory: fields.memory && sizeWord(fields.memory),
    cdrom: fields.cdrom === "" ? "none" : fields.cdrom,
    disk: [...resized, ...newDisks.map(({ size, pool }) => newDiskWord(size, pool))],
    removeDisk: paths.filter((path) => removed.includes(path)),
    net: [...changed, ...newNets.map((nic) => nicWord(nic, nicOf(undefined, def.vlanid)))],
    removeNet: def.nets.map(({ mac }) => mac).filter((mac) => removed.includes(mac)),
  };
}

function Fields({ host, def, changes, change, faults }: Editing<Changes> & { readonly host: string }) {
  const { fields, sizes, removed, newDisks, newNets, nics } = changes;
  const pools = usePoolChoices(newDisks.length > 0 ? host : undefined, "empty");
  const networks = (useNetworks(host) ?? []).map((net) => [networkWord(net), networkTitle(net)] as const);
  useLayoutEffect(() => document.querySelector<HTMLElement>("main input")?.focus(), []);
  const tags = def.custom.map(({ name, value }) => `${name}=${value}`);
  const before = fieldsOf(def);
  const field = (key: keyof typeof before) => ({
    value: fields[key] ?? before[key],
    set: (value: string) =>
      change({ fields: { ...fields, [key]: value === before[key] ? undefined : value } }),
    problem: capitalised(faults.get(`--${key}`)?.message ?? "") || undefined,
  });
  const remover = (id: string) => (
    <button
      type="button"
      onClick={() =>
        change({ removed: removed.includes(id) ? removed.filter((one) => one !== id) : [...removed, id] })}
    >
      {removed.includes(id) ? "Keep" : "Remove"}
      <span class="unseen">{id}</span>
    </button>
  );
  const [firstNetwork] = networks;
  return (
    <div class="card fields">
      <Field label="Name" {...field("name")} />
      <Field label="vCPUs" type="number" {...field("cpus")} />
      <SizeField label="Memory" {...field("memory")} />
      <div class="whole">
        <Field label="Description" rows={3} {...field("description")} />
      </div>
      <fieldset class="whole">
        <legend>Disks</legend>
        {allDisks(def).filter(({ device }) => device !== DiskDevice.cdrom).map(({ path, size }) => (
          <div key={path} class={`device ${removed.includes(path) ? "removed" : ""}`}>
            <SizeField
              label={`Size of ${path}`}
              value={sizes[path] ?? formatSize(size, "")}
              set={(text) =>
                change({ sizes: { ...sizes, [path]: text === formatSize(size, "") ? undefined : text } })}
              hint={removed.includes(path) && "It is detached. Its data stays on the storage."}
            />
            {path !== def.osdisk.path && remover(path)}
          </div>
        ))}
        {newDisks.map(({ size, pool }, at) => (
          <div key={at} class="device">
            <SizeField
              label="Size of the new disk"
              value={size}
              set={(size) => change({ newDisks: newDisks.with(at, { size, pool }) })}
            />
            {pools.length > 1 && (
              <Field
                label="Pool"
                options={pools}
                value={pool}
                set={(pool) => change({ newDisks: newDisks.with(at, { size, pool }) })}
              />
            )}
            <button type="button" onClick={() => change({ newDisks: newDisks.toSpliced(at, 1) })}>
              Remove
            </button>
          </div>
        ))}
        <button
          type="button"
          onClick={() => change({ newDisks: [...newDisks, { size: "10 GiB", pool: SHARED_ROOT }] })}
        >
          <Icon name="plus" />Add a disk
        </button>
      </fieldset>
      <div class="whole">
        <IsoField label="CD-ROM" {...field("cdrom")} />
      </div>
      <fieldset class="whole">
        <legend>Network</legend>
        {def.nets.map((net) => {
          const { mac } = net,
            nic = { ...nicOf(net, def.vlanid), ...nics[mac] },
            isRemoved = removed.includes(mac);
          const set = (more: Partial<Nic>) => change({ nics: { ...nics, [mac]: { ...nics[mac], ...more } } });
          const options = [...new Map([...networks, [networkWord(net), networkTitle(net)]])];
          const isFixed = isRemoved || isKeptNet(net);
          return (
            <div key={mac} class="nic" role="group" aria-label={mac}>
              <div class={`device ${isRemoved ? "removed" : ""}`}>
                {isFixed
                  ? (
                    <p>
                      {nicTitle(net)} <code>{mac}</code>
                    </p>
                  )
                  : (
                    <Field
                      label={`NIC ${mac}`}
                      options={options}
                      value={nic.net}
                      set={(net) => set({ net, ip: "", extra_ips: "" })}
                    />
                  )}
                {remover(mac)}
              </div>
              {!isFixed && <NicFields nic={nic} set={set} tags={tags} />}
            </div>
          );
        })}
        {newNets.map((nic, at) => {
          const set = (more: Partial<Nic>) => change({ newNets: newNets.with(at, { ...nic, ...more }) });
          return (
            <div key={at} class="nic">
              <div class="device">
                <Field label="New NIC" options={networks} value={nic.net} set={(net) => set({ net })} />
                <button type="button" onClick={() => change({ newNets: newNets.toSpliced(at, 1) })}>
                  Remove
                </button>
              </div>
              <NicFields nic={nic} set={set} tags={tags} />
            </div>
          );
        })}
        {firstNetwork && (
          <button
            type="button"
            onClick={() =>
              change({ newNets: [...newNets, { ...nicOf(undefined, def.vlanid), net: firstNetwork[0] }] })}
          >
            <Icon name="plus" />Add a NIC
          </button>
        )}
      </fieldset>
    </div>
  );
}
