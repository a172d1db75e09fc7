// SPDX-License-Identifier: GPL-2.0-or-later
/** What both the enrolment and a person's own screen show of the second factor. */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { renderSVG } from "uqr";
import type { EnrolmentOffer } from "../../../model/api.gen.ts";
import { Note } from "../../../page/parts/basics.tsx";
import { CopyButton } from "../../../page/parts/command_line.tsx";

export function NewSeed({ offer: { seed, uri } }: { readonly offer: EnrolmentOffer }): JSX.Element {
  const svg = useMemo(() => renderSVG(uri, { border: 4 }), [uri]);
  return (
    <>
      <img
        src={`data:image/svg+xml,${encodeURIComponent(svg)}`}
        alt="QR code for your authenticator app"
        width="200"
        height="200"
      />
      <p class="muted">Scan the code, or enter this key:</p>
      <div class="command secret">
        <samp>{seed}</samp>
        <CopyButton text={seed} what="key" />
      </div>
    </>
  );
}

export function RecoveryCodes({ codes }: { readonly codes: readonly string[] }): JSX.Element {
  return (
    <>
      <Note tone="warn">
        Save these recovery codes now; they are shown only once. If you lose your phone, each of them replaces
        its code once.
      </Note>
      <div class="command secret">
        <samp>{codes.map((code) => <div key={code}>{code}</div>)}</samp>
        <CopyButton text={codes.join("\n")} what="recovery codes" />
      </div>
    </>
  );
}
