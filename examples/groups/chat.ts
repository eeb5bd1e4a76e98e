// Published commands name this path.
import '../recipes/chat.ts'
