// SPDX-License-Identifier: GPL-2.0-or-later
import { Schema, stringify } from "yaml";

/** Texts such as `no` or a MAC address are quoted, since YAML 1.1 (Python, Ansible) misreads them. */
const compat = new Schema({ schema: "yaml-1.1" }).tags.filter(({ tag }) => /:(bool|int|float)$/.test(tag));

/** Data as YAML, without line breaks in long texts. A module of its own, because it loads the library. */
export function yamlText(data: unknown): string {
  return stringify(data, { lineWidth: 0, aliasDuplicateObjects: false, compat });
}
