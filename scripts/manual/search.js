// Lists the sections of the manual that match ?q=, the best first.
/* global lunr, manual */
const query = new URLSearchParams(location.search).get("q") ?? "";
document.querySelector("input").value = query;

const sections = manual.docs.filter((entry) => entry.location.includes("#"));
lunr.tokenizer.separator = /[^\p{L}\p{N}]+/u;
const index = lunr((builder) => {
  builder.field("title", { boost: 10 });
  builder.field("text");
  sections.forEach((section, id) => {
    builder.add({ ...section, id }, { boost: section.location.startsWith("operations/") ? 2 : 1 });
  });
});

// Not lunr's query syntax, in which a pasted flag or error message would be a mistake.
const matches = index.query((terms) => terms.term(lunr.tokenizer(query)));
const wordsOf = (match) => Object.keys(match.matchData.metadata);
const rank = (match) => match.score * wordsOf(match).length ** 2;
matches.sort((a, b) => rank(b) - rank(a));

const add = (parent, tag, fields) => parent.appendChild(Object.assign(document.createElement(tag), fields));
const main = document.querySelector("main");
if (query && matches.length === 0) add(main, "p", { textContent: `Nothing matches "${query}".` });
for (const match of matches.slice(0, 30)) {
  const { location: href, title, text } = sections[match.ref];
  const start = text.lastIndexOf(" ", text.toLowerCase().indexOf(wordsOf(match)[0]) - 60) + 1;
  const heading = add(main, "h3");
  add(heading, "a", { href, textContent: title });
  add(heading, "small", { textContent: ` ${href.split(".html")[0]}` });
  add(main, "p", { textContent: `${start ? "… " : ""}${text.slice(start, start + 220)} …` });
}
