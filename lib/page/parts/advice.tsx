// SPDX-License-Identifier: GPL-2.0-or-later
import { type ComponentChildren, createContext, type FunctionComponent, type JSX } from "preact";
import { useContext, useLayoutEffect, useState } from "preact/hooks";
import type { RemedySubject } from "../../model/remedies/suggestions.ts";
import type { MessageLike } from "../../model/message.ts";

export interface AdviceProps {
  /** A message of the server. */
  readonly text: MessageLike;
  /** The subject of a problem. */
  readonly about?: RemedySubject | undefined;
  /** The VM of the request, or empty for none. By default the VM whose page is shown. */
  readonly vm?: string;
  /** `sentence` has the labels of its commands, and `button` is the best control alone. By default both. */
  readonly part?: "sentence" | "button";
  /** With `button`: a second message, whose commands are candidates too. */
  readonly more?: MessageLike;
}

type View = FunctionComponent<AdviceProps>;

/** The controls reach every screen, so the first one does not have them. */
export const AdviceLoader = createContext<(() => Promise<View>) | undefined>(undefined);

/** A message with buttons in place of its commands. It stays as it is if they cannot be loaded. */
export function Advice(props: AdviceProps): JSX.Element {
  const text = String(props.text);
  const all = `${text} ${String(props.more ?? "")}`;
  const load = useContext(AdviceLoader);
  const [Loaded, setLoaded] = useState<View>();
  const [hasFailed, setFailed] = useState(false);
  useLayoutEffect(() => {
    if (!Loaded && mayAdvise(all)) load?.().then((view) => setLoaded(() => view), () => setFailed(true));
  }, [all]);
  if (Loaded) return <Loaded {...props} />;
  const shown = props.part !== "button" && text;
  const isLoading = shown && load !== undefined && !hasFailed && mayAdvise(text);
  return isLoading ? <span class="unadvised" aria-busy>{shown}</span> : <>{shown}</>;
}

/** Shows the texts among some children as {@link Advice}. */
export function advised(children: ComponentChildren): ComponentChildren {
  if (Array.isArray(children)) return children.map(advised);
  return typeof children === "string" && mayAdvise(children) ? <Advice text={children} /> : children;
}

/** Whether it may have a command, a flag or a time. */
function mayAdvise(text: string): boolean {
  return /[Vv]irtxd? |--|\d(Z|-\d{6})| UTC/.test(text);
}
