// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { Field, type FieldProps } from "../parts/forms.tsx";
import { useControls } from "./group.tsx";

export interface Scheme {
  /** How an address begins: "ipmi://". The scheme with an empty prefix takes all other addresses. */
  readonly prefix: string;
  readonly title: string;
  /** What follows the prefix. */
  readonly example: string;
}

interface Props extends FieldProps {
  /** The first is the default. */
  readonly schemes: readonly Scheme[];
  readonly menuLabel: string;
}

/** An address whose prefix comes from a menu. A whole address that is typed or pasted sets the menu. */
export function AddressField({ schemes, menuLabel, ...props }: Props): JSX.Element {
  const prefixOf = (text: string): string | undefined =>
    schemes.find(({ prefix }) => prefix !== "" && text.startsWith(prefix))?.prefix;
  const split = (text: string, otherwise: string): { readonly prefix: string; readonly rest: string } => {
    const typed = prefixOf(text);
    const isPath = text.startsWith("/") && schemes.some(({ prefix }) => prefix === "");
    return { prefix: typed ?? (isPath ? "" : otherwise), rest: text.slice(typed?.length) };
  };
  const [{ prefix, rest }, enter] = useControls(
    props,
    (text) => split(text, schemes[0]?.prefix ?? ""),
    ({ prefix, rest }) => prefix + rest.trim(),
  );
  return (
    <div class="controls from-top">
      <Field
        label={menuLabel}
        options={schemes.map(({ prefix, title }) => [prefix, title])}
        value={prefix}
        set={(prefix) => enter({ prefix, rest })}
      />
      <Field
        {...props}
        placeholder={schemes.find((scheme) => scheme.prefix === prefix)?.example ?? ""}
        value={rest}
        set={(text) => enter(split(text, prefix))}
      />
    </div>
  );
}
