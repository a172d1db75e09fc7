// SPDX-License-Identifier: GPL-2.0-or-later
/** A line of a description. Words in backquotes are code, which is all the Markdown that the document has. */
export function Words({ text = "" }: { readonly text?: string | undefined }) {
  return <>{text.split("`").map((part, at) => at % 2 === 1 ? <code key={at}>{part}</code> : part)}</>;
}

/** A description whose paragraphs are separated by empty lines. */
export function Prose({ text }: { readonly text: string | undefined }) {
  return (
    <>
      {text?.split("\n\n").map((paragraph, at) => (
        <p key={at}>
          <Words text={paragraph} />
        </p>
      ))}
    </>
  );
}

/** The method of a request, in its colour. */
export function Method({ method }: { readonly method: string }) {
  return <span class={`method ${method.toLowerCase()}`}>{method}</span>;
}
