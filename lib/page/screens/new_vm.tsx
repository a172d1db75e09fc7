// SPDX-License-Identifier: GPL-2.0-or-later
import { useLayoutEffect, useState } from "preact/hooks";
import { diffDefinitions } from "../../cli/definition/diff.ts";
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import { templateDefinition, withLinkedDisks } from "../../cli/definition/template.ts";
import { similarDefinition, unrepeatableDevices } from "../../cli/definition/similar.ts";
import { amount } from "../../cli/output/human.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import type { Image } from "../../model/storage/image.ts";
import type { Vmdef } from "../../model/vm.ts";
import { inBackground } from "../../std/background.ts";
import { advise, create as createVm } from "../actions/definitions.ts";
import { MappingsField } from "../actions/passthrough.tsx";
import { useAnswer, useJson } from "../live/answers.ts";
import { go, parameter, place } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { Card, Empty, Heading, Note } from "../parts/basics.tsx";
import { CommandLine } from "../parts/command_line.tsx";
import { explained } from "../parts/form_dialog.tsx";
import { Check, Field, Form } from "../parts/forms.tsx";
import { IsoField, isUsable } from "../parts/iso_field.tsx";
import { tell } from "../parts/overlays.tsx";
import { usePoolChoices } from "../parts/pool_choices.ts";
import { capitalised } from "../parts/states.tsx";
import { linesOf } from "../parts/tags.tsx";
import { activityOf } from "../parts/vm_state.tsx";
import { networkTitle, networkWord, useNetworks } from "../parts/network_choices.ts";
import { drafted, Objections, problemOf, TYPING_MS } from "./form_parts.tsx";
import { commandWords, definitionFlagsOf } from "../settings/setting.ts";
import { ChipsField } from "../widgets/chips.tsx";
import { SizeField } from "../widgets/units.tsx";
import { TagsField } from "../widgets/vms.tsx";
import {
  defaultsOf,
  EMPTY,
  flagsOf,
  FROM_CD,
  hasBios,
  isDecided,
  mayConnect,
  mayUsePreset,
  presetFlagsOf,
  takesStaticAddress,
  templateFlagsOf,
  type Values,
} from "./new_vm_values.ts";
import { NicFields } from "./nic_fields.tsx";
import { SecretField } from "./secret_field.tsx";
import type { WithSiteMap } from "../parts/feature.ts";
import { CreateOffers } from "./create_offers.tsx";

/** The form for a new VM. `?like=` names a VM to begin with, and `?source=` an image or template. */
export function NewVmScreen({ siteMap }: WithSiteMap) {
  const images = useJson("GET /images", {});
  const like = useJson(
    "GET /vms/{uuid}",
    cluster.vms.has(parameter("like")) ? { uuid: parameter("like") } : undefined,
  );
  return (
    <>
      <Heading title="Create a VM" above={<a href="/ui/vms">Virtual machines</a>} />
      {cluster.may("operator") && !parameter("like") && <CreateOffers offers={siteMap.createOffers} />}
      {(images.error ?? like.error) && <Note tone="warn">{images.error ?? like.error}</Note>}
      {cluster.may("operator")
        ? (
          <NewVmForm
            images={images.value?.items.filter((image) => image.size > 0 && !image.iso && isUsable(image)) ??
              []}
            isLoaded={images.isOutdated === false && !like.isOutdated}
            like={like.value?.def}
          />
        )
        : <Empty icon="vm" title="Creating a VM needs the operator role" />}
    </>
  );
}

function NewVmForm(
  { images, like, isLoaded }: {
    images: readonly Image[];
    /** Whether the defaults are known. No VM is made of others than the user sees. */
    isLoaded: boolean;
    like: Vmdef | undefined;
  },
) {
  const [typed, setTyped] = useState<Partial<Values>>({});
  const [start, setStart] = useState(true);
  const [sent, setSent] = useState<{ vm?: string; failure?: string; isBusy?: boolean }>();
  useLayoutEffect(() => document.querySelector<HTMLElement>("main input")?.focus(), []);
  const hosts = cluster.hostsByName.filter(({ uuid }) => cluster.answers(uuid));
  const networks = useNetworks(typed.host || hosts[0]?.uuid);
  const presets =
    useJson("GET /defaults", like ? undefined : {}).value?.presets.filter((preset) =>
      mayUsePreset(preset, networks ?? [])
    ) ?? [];
  // A template takes no preset.
  const isTemplate = images.some(({ name, vmdef }) =>
    vmdef && name === (typed.system ?? parameter("source"))
  );
  const chosen = isTemplate ? undefined : presets.find(({ name }) => name === typed.preset);
  const preset = chosen?.flags ?? {};
  const values = { ...defaultsOf({ images, networks: networks ?? [], like, preset }, typed), ...typed };
  const source = images.find(({ name }) => name === values.system);
  const template = source?.vmdef && !like ? source : undefined;
  const pools = usePoolChoices(typed.host || hosts[0]?.uuid, source ? "copy" : "empty");
  if (pools.length > 0 && pools.every(([path]) => path !== values.pool)) values.pool = SHARED_ROOT;
  const isImage = source !== undefined;
  const flags = template ? templateFlagsOf(typed) : flagsOf(values, isImage, preset);
  const presetFlags = presetFlagsOf(preset, pools.map(([path]) => path));
  const asks = (flag: string): boolean => !template && !isDecided(flag, preset);
  const isLinked = source !== undefined && values.linked !== "";
  const draft = drafted(() => {
    // Disks are named after the VM, so without a name they would seem to be at fault.
    const name = values.name.trim() || "unnamed";
    const imageSizes = new Map(images.map(({ name, size }) => [name, size]));
    const def = definitionFromFlags(
      { ...definitionFlagsOf(new Map([...presetFlags, ...flags])), name, imageSizes },
      template && templateDefinition(template, name, values.pool),
    );
    return isLinked ? withLinkedDisks(def) : def;
  });
  const shown = draft.vmdef;
  const whole = like && shown ? drafted(() => similarDefinition(like, shown)) : draft;
  const inherited = shown && whole.vmdef
    ? diffDefinitions(shown, whole.vmdef, "people").filter(({ after }) => after)
    : [];
  const leftOut = like ? unrepeatableDevices(like) : [];
  const vmdef = flags.has("name") ? whole.vmdef : undefined;
  const advice = useAnswer(
    vmdef && !sent?.isBusy ? [vmdef, values.host] : undefined,
    async (signal) => vmdef && await advise({ vmdef, host: values.host }, signal),
    { afterMs: TYPING_MS },
  );
  const create = async (vmdef: Vmdef) => {
    setSent({ isBusy: true });
    const form = place.value;
    try {
      const { verdict, vmdef: advised } = advice.value && !advice.isOutdated
        ? advice.value
        : await advise({ vmdef, host: values.host });
      const { vm: uuid, warning, isUndone } = await createVm(
        { vmdef: advised, host: verdict.host },
        start,
        ({ vm }) => {
          cluster.otherNames.set(vm, vmdef.name);
          setSent({ vm, isBusy: true });
        },
      );
      tell(warning ? "warn" : "good", `${vmdef.name} was created on ${verdict.name}. ${warning ?? ""}`);
      if (place.value === form) go(`/ui/vms/${uuid}`);
      if (start && !isUndone) tell("good", `${vmdef.name} was started.`);
    } catch (error) {
      if (place.value === form) setSent({ failure: explained(error) });
      else tell("bad", explained(error));
    }
  };
  const submit = () => vmdef ? inBackground(create(vmdef)) : setSent({});
  const enter = (more: Partial<Values>) => {
    setTyped((typed) => ({ ...typed, ...more }));
    setSent((sent) => sent?.failure ? {} : sent);
  };
  const check = (key: keyof Values) => ({
    value: values[key] !== "",
    set: (isOn: boolean) => enter({ [key]: isOn ? "on" : "" }),
  });
  const field = (key: keyof Values, flag = `--${key}`) => ({
    value: values[key],
    set: (value: string) => enter({ [key]: value }),
    // A field that the user has not reached yet is no mistake.
    problem: values[key].trim() !== ""
      ? problemOf(draft, flag)
      : sent && (key === "name" || problemOf(draft, flag)) && "Required",
  });
  const { ranking = [], verdict } = advice.value ?? {};
  const hostTitle = (uuid: string, name: string) => {
    const { fits = true, obstacles = [] } = ranking.find(({ host }) => host === uuid) ?? {};
    return fits ? name : `${name} (${obstacles[0]?.message})`;
  };
  const nets = new Map(
    [...networks ?? [], ...like?.nets ?? []].filter((net) => mayConnect(networkWord(net), networks ?? []))
      .map((net) => [networkWord(net), networkTitle(net)]),
  );
  if (values.net !== "" && !nets.has(values.net)) nets.set(values.net, values.net); // of another host
  // With the pool on a single host, and with the host where no pool is asked for.
  const networkSharesRow = cluster.isAlone ? !like : !!like;
  const deviceHost = values.host || hosts[0]?.uuid;
  // A template or a similar VM brings the rest of the hardware.
  const isFresh = !template && !like;
  return (
    <Form submit={submit} kind="columns form">
      <div class="card fields">
        <div class="whole">
          <Field label="Name" placeholder="web1" {...field("name")} />
        </div>
        {isFresh && presets.length > 0 && (
          <div class="whole">
            <Field
              label="Preset"
              options={[["", "None"], ...presets.map(({ name }) => [name, name] as const)]}
              hint={chosen && (
                <code>
                  {commandWords(
                    new Map(Object.entries(preset).map(([flag, words]) => [flag, words.filter(Boolean)])),
                  ).join(" ")}
                </code>
              )}
              {...field("preset")}
            />
          </div>
        )}
        <div class={isFresh && asks("os") ? "half" : "whole"}>
          <Field
            label="Source"
            options={[
              ...images.map(({ name, size, owner, vmdef }) =>
                [
                  name,
                  `${vmdef && !like ? "Template" : "Image"} ${name}${owner ? ` by ${owner}` : ""} (${
                    amount(size)
                  })`,
                ] as const
              ),
              // No flag takes a preset's image away.
              ...preset.image ? [] : [
                [FROM_CD, "Install from an ISO file"] as const,
                [EMPTY, isLoaded ? "None: an empty disk" : "Looking for images…"] as const,
              ],
            ]}
            hint={isLoaded && images.length === 0 && (
              <>
                Add one under <a class="remedy" href="/ui/storage/images">Images</a>.
              </>
            )}
            {...field("system")}
          />
        </div>
        {isFresh && asks("os") && (
          <div class="half">
            <Field
              label="Guest OS"
              options={[["", "Linux or other"], ["windows11", "Windows 11"], ["windows", "Windows"]]}
              hint={values.os && "Chooses Secure Boot, a TPM, and devices that need no extra drivers."}
              {...field("os")}
            />
          </div>
        )}
        {values.system === FROM_CD && (
          <div class="whole">
            <IsoField label="ISO file" {...field("cdrom")} />
          </div>
        )}
        {values.system === FROM_CD && (values.os || preset.os || values.cdrom || values.drivers) && (
          <div class="whole">
            <IsoField
              label={values.os || preset.os ? "Driver ISO (virtio-win)" : "Second CD"}
              {...field("drivers")}
            />
          </div>
        )}
        <Field label="vCPUs" type="number" {...field("cpus")} />
        <SizeField label="Memory" {...field("memory")} />
        {asks("disk") && <SizeField label="Disk" {...field("disk")} />}
        {!like && !isDecided("disk", preset) && (
          <div class="half">
            <Field label="Pool" options={pools} {...field("pool")} />
          </div>
        )}
        {!cluster.isAlone && (
          <div class="half">
            <Field
              label="Host"
              options={[
                ["", "Automatic"],
                ...hosts.map(({ uuid, name }) => [uuid, hostTitle(uuid, name)] as const),
              ]}
              {...field("host")}
            />
          </div>
        )}
        {asks("net") && (
          <div class={networkSharesRow ? "half" : "whole"}>
            <Field label="Network" options={[...nets, ["", "None"]]} {...field("net")} problem={undefined} />
          </div>
        )}
        {isFresh && asks("net") && values.net && (
          <NicFields nic={values} set={enter} tags={linesOf(values.custom)} />
        )}
        {isImage && !like && (
          <div class="whole">
            <Check {...check("linked")}>Linked clone: saves space, but depends on {values.system}</Check>
          </div>
        )}
        {isImage && (
          <fieldset class="whole pair">
            <legend>Cloud-init</legend>
            <div class="across">
              <Field label="User" placeholder="The image's default" {...field("user")} />
            </div>
            <div class="across">
              <Field
                label="Public SSH key"
                rows={2}
                placeholder="ssh-ed25519 AAAA…"
                {...field("key", "--ssh-key")}
              />
            </div>
            {!like && (
              <div class="across">
                {cluster.link.user?.scope
                  ? (
                    <Field
                      label="Password"
                      type="password"
                      autocomplete="new-password"
                      {...field("password", "--password-file")}
                    />
                  )
                  : (
                    <SecretField
                      label="Password or secret"
                      vmName={values.name}
                      {...field("secret", "--cloud-init-secret")}
                    />
                  )}
              </div>
            )}
            <div class="across">
              <Field
                label="User-data"
                rows={2}
                placeholder="#cloud-config"
                {...field("userData", "--user-data")}
              />
            </div>
            {takesStaticAddress(values) && (
              <>
                <Field
                  label="Static address"
                  placeholder="DHCP"
                  hint="Such as 192.0.2.10/24"
                  {...field("address")}
                />
                <Field label="Gateway" {...field("gateway")} />
                <div class="across">
                  <ChipsField label="DNS servers" {...field("dns")} />
                </div>
              </>
            )}
          </fieldset>
        )}
        <details class="whole" open={values.os !== ""}>
          <summary>More options</summary>
          {asks("firmware") && (
            <Field
              label="Firmware"
              options={[
                ...hasBios(values.host) ? [["bios", "BIOS"] as const] : [],
                ["uefi", "UEFI"],
                ...like ? [] : [["secure", "UEFI with Secure Boot"] as const],
              ]}
              {...field("firmware")}
            />
          )}
          {isFresh && asks("tpm") && <Check {...check("tpm")}>TPM 2.0</Check>}
          {isFresh && <Check {...check("autostart")}>Start at boot</Check>}
          {isFresh && asks("disk") && (
            <Field label="Bus" options={[["", "VirtIO"], ["sata", "SATA"]]} {...field("bus")} />
          )}
          {!like && <TagsField label="Tags" placeholder="tier=web" {...field("custom")} />}
          {isFresh && deviceHost && cluster.may("admin") && (
            <MappingsField
              label={`Passthrough from ${cluster.hostName(deviceHost)}`}
              host={deviceHost}
              hint={!values.host && hosts.length > 1 && "For the devices of another host, choose that host."}
              {...field("map")}
            />
          )}
        </details>
      </div>
      <Card title="What will happen">
        <div class="stack">
          {isImage && vmdef && !vmdef.cloud_init?.ssh_keys?.length && !vmdef.cloud_init_secret &&
            !vmdef.user_data && !template &&
            <p class="hint">A stock cloud image has no login without an SSH key or a password.</p>}
          <p role="status">
            {sent?.isBusy
              ? <span class="activity">{activityOf(sent.vm ?? "") ?? "Waiting"}</span>
              : !vmdef
              ? (
                <span class="muted">
                  {values.name === "" ? "Enter a name for the VM." : "Some fields are invalid."}
                </span>
              )
              : verdict && !advice.isOutdated
              ? (
                <>
                  <strong>{vmdef.name}</strong> {verdict.fits ? "will" : "cannot"} be created on{" "}
                  <strong>{verdict.name}</strong>.
                </>
              )
              : !advice.error && <span class="muted">Asking the hosts…</span>}
          </p>
          {sent?.failure ?? advice.error
            ? <Note tone="bad">{sent?.failure ?? advice.error}</Note>
            : <Objections verdict={verdict} />}
          {whole.issues.filter(({ field }) =>
            whole !== draft || chosen ||
            !/^--(name|cpus|memory|disk|cdrom|custom|user|ssh|address|gateway|dns|cloud-init)/.test(field)
          ).map(({ field, message }) => (
            <Note key={field} tone="bad">{capitalised(field.replace("--", ""))} {message}</Note>
          ))}
          {leftOut.length > 0 && <Note tone="warn">Cannot be copied: {leftOut.join(", ")}</Note>}
          {inherited.length > 0 && (
            <>
              <p>Also taken from {like?.name}, without the data on its disks:</p>
              <ul class="steps">
                {inherited.map(({ field, after }, at) => <li key={at}>{capitalised(field)}: {after}</li>)}
              </ul>
            </>
          )}
          <Check value={start} set={setStart}>Start it afterwards</Check>
          <div class="row">
            <button
              type="submit"
              class="primary"
              disabled={sent?.isBusy || !cluster.isLive || !isLoaded || !networks}
            >
              Create VM
            </button>
            <a class="button" href="/ui/vms">Cancel</a>
          </div>
          {vmdef && (
            <CommandLine
              {...inherited.length > 0 && { input: JSON.stringify(vmdef, null, 1).replace(/\n */g, " ") }}
              words={[
                ...["vm", "create"],
                ...inherited.length > 0 ? ["-f", "-"] : [
                  ...template ? ["--template", template.name, "--pool", values.pool] : [],
                  ...chosen ? ["--preset", chosen.name] : [],
                  ...commandWords(flags),
                  ...isLinked ? ["--linked"] : [],
                ],
                ...values.host ? ["--host", cluster.hostName(values.host)] : [],
                ...start ? ["--start"] : [],
              ]}
            />
          )}
        </div>
      </Card>
    </Form>
  );
}
