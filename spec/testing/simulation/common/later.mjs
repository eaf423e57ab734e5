let count = 10;
export const later = () => ++count;
