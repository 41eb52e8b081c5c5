// CommonJS, because only require() looks for the modules in NODE_PATH, which scripts/lint sets.
module.exports = [
  require("@eslint/js").configs.recommended,
  { languageOptions: { globals: require("globals").browser } },
];
