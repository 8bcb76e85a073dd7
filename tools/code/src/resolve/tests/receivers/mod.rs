//! Receivers whose types follow from type arguments, from context, or from control flow.

mod python;
mod rust;
mod script;

use super::check;

#[test]
fn go_follows_results_collections_and_type_parameters() {
    check(&[(
        "a.go",
        "package a
type User struct{}
func (u *User) Save() {}
type Users []*User
type Box[T any] struct{ item T }
func (b *Box[T]) Get() T { return b.item }
func find() (int, *User) { return 0, nil }
func first[T any](items []T) T { return items[0] }
func f(all Users, names map[*User]string, box Box[User], in chan User, make func() User, some []User) {
    _, found := find()
    found.Save() // => Save a.go:User.Save
    all[0].Save() // => Save a.go:User.Save
    for key := range names { key.Save() } // => Save a.go:User.Save
    box.Get().Save() // => Save a.go:User.Save
    (<-in).Save() // => Save a.go:User.Save
    first(some).Save() // => Save a.go:User.Save
}
",
    )]);
}

#[test]
fn types_that_grow_without_end_are_cut() {
    let doubled: String = (1..200)
        .map(|n| format!("type T{n}<A> = [T{0}<[A, A]>, T{0}<[A, A, A]>];\n", n - 1))
        .collect();
    let script = format!(
        "type T0<A> = A;\n{doubled}
type Loop<A> = Loop<Loop<A>> | A;
interface Calls extends Calls {{ (): Calls }}
class User {{ save() {{}} }}
function again<A extends B, B extends A>(a: A) {{ return again([a, a]) }}
function f(wide: T199<User>, loop: Loop<User>, calls: Calls, user: User) {{
    wide.a(); loop.b(); calls()().c(); again(user).d();
    user.save(); // => save a.ts:User.save
}}"
    );
    let python = format!(
        "T = TypeVar('T', bound='tuple[T, T]')
class User:
    def save(self): pass
def f(a: T) -> T: return g(a)
def g(a): return [f(a), g(a)]
def h(deep: '{}', user: User):
    f(1).a(); g(1)[0][0].b(); deep[0].c()
    user.save()  # => save a.py:User.save
",
        "list[".repeat(10_000)
    );
    check(&[("a.ts", &script), ("a.py", &python)]);
}
