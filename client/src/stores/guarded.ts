// Wraps a driver's object in a proxy for the user's work. The proxy has the same type and
// behaviour, but every method call passes through a guard.

export type MethodGuard = (method: PropertyKey, given: unknown[], call: () => unknown) => unknown

export function guarded<Target extends object>(target: Target, guard: MethodGuard): Target {
  const proxy: Target = new Proxy(target, {
    get: (_target, key) => {
      // Native getters and methods need the real object as `this`, not the proxy.
      const value: unknown = Reflect.get(target, key)
      if (typeof value !== 'function' || key === 'constructor') return value
      return (...given: unknown[]): unknown =>
        guard(key, given, () => {
          const result: unknown = value.apply(target, given)
          return result === target ? proxy : result
        })
    },
  })
  return proxy
}
