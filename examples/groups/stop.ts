// Published commands name this path.
import '../recipes/stop.ts'
