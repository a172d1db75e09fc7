// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { quotaLines, spaceText } from "../../cli/views/quota.ts";
import type { Quota } from "../../model/api.gen.ts";
import { listed } from "../../std/listed.ts";
import type { Answer } from "../live/answers.ts";
import { Meter, Note } from "./basics.tsx";

/** What `virtx quota` shows. */
export function QuotaMeters({ answer: { value, error } }: { readonly answer: Answer<Quota> }): JSX.Element {
  const { space } = value ?? {};
  return (
    <div class="stack" aria-busy={!value && !error}>
      {error && <Note tone="bad">{error}</Note>}
      <dl class="quota">
        {value && quotaLines(value).map(({ title, used, limit, share }) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>
              <Meter share={share}>
                <strong>{used}</strong> <span class="muted">{limit ? `of ${limit}` : "(no limit)"}</span>
              </Meter>
            </dd>
          </div>
        ))}
      </dl>
      {space && (
        <p class="hint">
          Disk space: {spaceText(space)}.
          {space.unmeasured.length > 0 && ` Cannot measure the snapshots of ${listed(space.unmeasured)} now.`}
        </p>
      )}
    </div>
  );
}
