// SPDX-License-Identifier: GPL-2.0-or-later
import type { Suggestion } from "../../model/remedies/suggestions.ts";
import type { RemedyAction } from "../../model/remedies/actions.ts";

/** What stands in a message in place of a command. It never changes anything without a dialog. */
export interface RemedyControl {
  /** It has to read well after "use", "with" or "see". */
  readonly label: string;
  /** What it acts on. The user chooses that if the message does not tell. */
  readonly needs?: "vm" | "host";
  /** Its screen below /ui/, which the user must be allowed to see. Without `open`, it is a link to that. */
  readonly path?: string;
  readonly open?: (suggestion: Suggestion) => void | Promise<void>;
  /** Why it would be refused, as the end of a sentence. The role is checked before. */
  readonly whyNot?: (suggestion: Suggestion) => string | false | undefined;
}

export type RemedyControls = { readonly [Action in RemedyAction]?: RemedyControl };
