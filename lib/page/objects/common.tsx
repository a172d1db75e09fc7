// SPDX-License-Identifier: GPL-2.0-or-later
import type { ComponentChildren, JSX } from "preact";
import type { Call } from "../live/calls.ts";
import { Note } from "../parts/basics.tsx";
import { CopyButton } from "../parts/command_line.tsx";
import { type FormProps, type Plan, showForm, showReport } from "../parts/form_dialog.tsx";
import type { Values } from "../parts/form_field.tsx";
import type { Offer } from "../parts/list.tsx";
import { invalid } from "./values.ts";

/** An offer that only asks for confirmation. It is for administrators unless `may` says otherwise. */
export function confirmed<Result>(
  label: string,
  subject: string,
  o:
    & Plan<Result>
    & Partial<Pick<Offer, "may">>
    & Pick<FormProps<Values, Result>, "isDangerous" | "confirmWith" | "after" | "skipsDryRun">,
): Offer {
  const { may = "admin", isDangerous = o.confirmWith !== undefined } = o;
  const run = (): void => showForm({ ...o, title: `${label} ${subject}?`, action: label, plan: () => o });
  return { label, may, isDangerous, run };
}

/** Keeps an "Add" form from replacing an object, where one route does both. */
export function unlessTaken<Result>(
  change: Call<Result>,
  name: string,
  existing: () => Promise<readonly { readonly name: string }[]>,
): Call<Result> {
  return {
    ...change,
    async send(report) {
      if ((await existing()).some((one) => one.name === name)) throw invalid("name", "This name is taken");
      return await change.send(report);
    },
  };
}

/** Shows a secret that cannot be read again. */
export function showSecret(title: string, secret: string, advice: ComponentChildren): void {
  showReport(
    title,
    <>
      <Note tone="warn">Copy it now. It is shown only once.</Note>
      <div class="command secret">
        <samp>{secret}</samp>
        <CopyButton text={secret} what="secret" />
      </div>
      <p class="muted">{advice}</p>
    </>,
  );
}

/** A ref for details that open below a long list. */
export function reveal(element: HTMLElement | null): void {
  element?.scrollIntoView({ block: "nearest" });
}

/** A cell with a second, fainter line. */
export function twoLines(first: ComponentChildren, second: ComponentChildren): JSX.Element {
  return <>{first}{second ? <span class="hint">{second}</span> : null}</>;
}

export { dateText } from "../parts/dates.ts";
