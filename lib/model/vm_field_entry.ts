// SPDX-License-Identifier: GPL-2.0-or-later
/** What an entry in the table of VM fields (vm_fields.ts) says about its field. */

/** Absent, a field has its neutral value. A request with that value removes the field. */
export type FieldType<Value> =
  & { readonly neutral: Value }
  & (
    | { readonly kind: "switch" }
    /** The range does not apply to the neutral value. */
    | { readonly kind: "integer"; readonly range?: readonly [minimum: number, maximum: number] }
    /** In MiB. Flags and files take a unit. */
    | { readonly kind: "size"; readonly maximumMiB: number }
    | { readonly kind: "text"; readonly maxLength?: number }
    | { readonly kind: "choice"; readonly choices: readonly [string, ...string[]] }
    /** `item` describes one of its texts. */
    | { readonly kind: "list"; readonly item: string }
    | { readonly kind: "smbios" }
  );

/** The sections of a VM's options in the web UI that list fields of the table. */
export type FormSection = "CPU" | "Protection" | "Memory" | "Machine";

/** When a running guest follows a change. `what` names the field in the list of changes. */
type Applies =
  | { readonly at: "next start" | "once"; readonly what: string }
  /** domain_xml/live/fields.ts compares the XML, because libvirt expands the value in a running guest. */
  | { readonly at: "own comparison" };

export interface FieldEntry<Value> {
  readonly type: FieldType<Value>;
  /** For the API's schema, the schema of files and the reference. */
  readonly description: string;
  readonly flag: {
    /** By default the field's name, with dashes. */
    readonly name?: string;
    /** The value's placeholder in the help. A switch needs none. */
    readonly value?: string;
    readonly summary: string;
    readonly repeat?: true;
    readonly kind?: "file";
  };
  /** Its heading in `vm get` and in previews. */
  readonly heading: string;
  /** Its input in the web UI. A field without this has a control of its own there. */
  readonly form?: {
    readonly section: FormSection;
    readonly label: string;
    readonly hint?: string;
    readonly placeholder?: string;
    readonly control?: "machine";
    readonly options?: readonly (readonly [value: string, text: string])[];
  };
  readonly applies: Applies;
  /** It lets a VM take something from others, so a limited token cannot change it. */
  readonly isReserved?: true;
  /** A preset may have its flag. That excludes files of the client, and what only one VM can have. */
  readonly isInPresets?: true;
  /** How people read a value, if not as it is. */
  show?(value: Value): string;
  /** Why a value is invalid, or undefined. Rules about several fields are in validate_hardware.ts. */
  problem?(value: Value): string | undefined;
  /** The spelling in which libvirt returns a value. */
  canonical?(value: Value): Value;
}

/** Gives an entry the type of its values, from which `Hardware` is inferred. */
export function field<Value>(entry: FieldEntry<Value>): FieldEntry<Value> {
  return entry;
}
