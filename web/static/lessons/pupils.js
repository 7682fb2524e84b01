// Pupils' names as they typed them, for pages that otherwise know only usernames and namespaces.

import { classOf, shownClass } from "./classes.js";

export { onClasses as onPupils } from "./classes.js";

/**
 * Returns the name of the pupil with this username or namespace, if there is one. The class's title follows it, unless
 * that is the current class.
 * @param {string} namespace
 */
export function pupilName(namespace) {
  const lesson = classOf(namespace);
  return lesson && lesson === shownClass() ? lesson.pupils[namespace].name : nameWithClass(namespace);
}

/**
 * Returns a pupil's name and class, as in "Ada, Class 7b".
 * @param {string} namespace
 */
export function nameWithClass(namespace) {
  const lesson = classOf(namespace);
  return lesson && `${lesson.pupils[namespace].name}, ${lesson.title}`;
}
