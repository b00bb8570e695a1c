// Syntax colors for elements with data-syntax=LANGUAGE. This file is served together with console.js.
//
// The text is split into tokens and never parsed, so nesting costs nothing and numbers keep their digits. Tokens become
// text nodes, so the text is never treated as markup. Every pattern matches in linear time, also on truncated input.

// Text beyond these limits stays plain. A table cell shows only the start of its text.
const BLOCK_CHARACTERS_MAX = 100_000;
const CELL_CHARACTERS_MAX = 400;

const STRING = String.raw`"(?:[^"\\\n]|\\.)*"?`;
const NUMBER = String.raw`(?<number>-?\d+(?:\.\d+)?(?:e[+-]?\d+)?)`;
const BLOCK_COMMENT = String.raw`/\*[^]*?(?:\*/|$)`;
const oneOf = (words) => `(?:${words.trim().split(/\s+/).join("|")})\\b`;

const SQL_KEYWORDS = oneOf(`
  advance after all alter and as asc assert before between by case cast changes connector connectors create current
  define delete desc describe descriptor distinct drop else emit end exists explain extended filter final from full
  grace group having headers hop hopping if in inner insert interval into is join key left like limit list not offset on
  or order outer over partition pause period preceding primary print queries range replace resume retention right row
  rows select session set show sink size source stream streams table tables terminate then topic topics tumble tumbling
  type unbounded union unset values when where window with within materialized subscribe view views watermark
  array bigint boolean bytes date decimal double int integer map string struct time timestamp varchar`);
const PROTOBUF_KEYWORDS = oneOf(`
  edition enum extend extensions import map message oneof option optional package public repeated required reserved returns
  rpc service stream syntax bool bytes double float string s?fixed(?:32|64) [su]?int(?:32|64)`);

// The name of the matching group is the token's class. The last pattern skips identifiers, which may contain digits or keywords.
const grammar = (flags, ...patterns) => new RegExp([...patterns, NUMBER, String.raw`\w+`].join("|"), flags);
const GRAMMARS = {
  json: grammar("gi", `(?<string>${STRING})`, `(?<literal>${oneOf("true false null")})`),
  sql: grammar(
    "gi",
    `(?<comment>--.*|${BLOCK_COMMENT})`,
    "(?<string>'[^']*'?)",
    "(?<name>`[^`]*`?|\"[^\"]*\"?)",
    `(?<literal>${oneOf("true false null")})`,
    `(?<keyword>${SQL_KEYWORDS})`,
  ),
  protobuf: grammar(
    "g",
    `(?<comment>//.*|${BLOCK_COMMENT})`,
    `(?<string>${STRING})`,
    `(?<literal>${oneOf("true false")})`,
    `(?<keyword>${PROTOBUF_KEYWORDS})`,
  ),
};

function colorize(element) {
  const language = element.dataset.syntax;
  const deferred = element.querySelectorAll(".deferred");
  deferred.forEach((block) => block.remove());
  const text = element.textContent;
  const limit = element.matches("td > *") ? CELL_CHARACTERS_MAX : BLOCK_CHARACTERS_MAX;
  const colored = document.createDocumentFragment();
  let end = 0;
  for (const { 0: token, index, groups } of text.slice(0, limit).matchAll(GRAMMARS[language])) {
    const kind = Object.keys(groups).find((name) => groups[name]);
    // A token at the limit may be incomplete.
    if (!kind || (index + token.length === limit && limit < text.length)) continue;
    if (index > end) colored.append(text.slice(end, index));
    end = index + token.length;
    const isName = language === "json" && kind === "string" && text[end] === ":";
    const className = `syntax-${isName ? "name" : kind}`;
    colored.append(Object.assign(document.createElement("span"), { className, textContent: token }));
  }
  colored.append(text.slice(end));
  element.replaceChildren(colored, ...deferred);
}

