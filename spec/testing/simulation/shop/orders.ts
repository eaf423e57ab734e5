export const orders: string[] = [];

export function take(at: Date): void {
  orders.push(at.toISOString());
}
