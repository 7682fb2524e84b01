// Maps the words that people search for, in English and German, to the words that the guides use.

/**
 * Pairs of patterns: whole words or phrases in a query, without hyphens, and the starts of words in the guides. A query also
 * finds its own words. Groups must not capture, because snippets are split at the matches.
 * @type {[string, string][]}
 */
export const SYNONYMS = [
  ["(?:turn|switch|power|shut)(?:ing)? ?(?:(?:the|a|all|it|pis?|bramble) )*(?:off|down)|ausschalten|herunterfahren", "switch pis off"],
  ["(?:log|sign)(?:ging|ing)? ?(?:in|on)|anmelden|einloggen", "sign-in"],
  ["students?|child|children|kids?|learners?|schüler(?:in|innen)?", "pupil"],
  ["ipads?|ipados|ios|iphones?|tablets?|chromebooks?", "safari"],
  ["forgot|forgotten|forgets?|vergessen", "similar name|different name|misspelt name"],
  ["namen?", "name"],
  ["passwort|kennwort", "password"],
  ["homework|assignments?|exercises?|aufgaben?", "task"],
  ["grades?|grading|marking|noten?", "progress|results"],
  ["solutions?|lösung(?:en)?|musterlösung(?:en)?", "model answer"],
  ["classrooms?|klassen?|unterricht", "class|lesson"],
  ["whiteboard|smartboard|beamer", "projector"],
  ["wifi|wlan|wireless", "wi-fi"],
  ["autosave|entwurf|entwürfe", "draft"],
  ["reboot|neustart", "restart"],
  ["upgrade|aktualisieren", "update"],
  ["delete|erase|löschen", "remove"],
];
