// Published commands name this path.
import '../recipes/global-order.ts'
