use super::check;

/// `@` in an expectation stands for `User.save`.
#[track_caller]
fn check_calls(text: &str) {
    let head = "use std::collections::HashMap;
struct User; impl User { fn save(&self) {} }
struct Team { lead: User } impl Team { fn save(&self) {} }";
    let text = head.to_owned() + &text.replace("// @", "// => save src/lib.rs:User.save");
    check(&[("src/lib.rs", &text)]);
}

#[test]
fn a_closure_takes_its_parameters_from_its_context() {
    check_calls(
        "
fn with<T, F>(value: T, visit: F) where F: FnOnce(u8, &T) {}
fn with_clone<T: Clone>(value: T) -> T {}
fn boxed(visit: &dyn Fn(User)) {}
fn f(teams: Vec<Team>, maybe: Option<Team>) {
    with(User, |_, it| it.save()); // @
    boxed(&|it| it.save()); // @
    teams.iter().map(|team| &team.lead).for_each(|it| it.save()); // @
    teams.iter().filter_map(|team| Some(&team.lead)).enumerate().any(|(_, it)| it.save()); // @
    maybe.as_ref().map(|Team { lead }| lead).unwrap().save(); // @
    let leads: Vec<_> = teams.iter().map(|team| &team.lead).collect();
    leads[0].save(); // @
    with_clone(unknown()).save(); // => save unknown_receiver
    foreign(|it| it.save()); // => save unknown_receiver
}",
    );
}

#[test]
fn collections_and_patterns_pass_their_items_on() {
    check_calls(
        "
type Result<T> = std::result::Result<T, User>;
enum Either<A, B> { Left(A), Right(u8, B) }
async fn load() -> Result<Team> {}
async fn f(by_id: HashMap<u8, User>, pair: (Team, User), one: Either<Team, User>, state: State<User>) {
    by_id[&1].save(); // @
    by_id.entry(1).or_default().save(); // @
    for (_, user) in &by_id { user.save() } // @
    pair.1.save(); // @
    if let Either::Right(_, user) = one { user.save() } // @
    load().await?.lead.save(); // @
    if let Err(error) = load().await { error.save() } // @
    let user = match by_id.get(&1) { None => return, Some(user) => user };
    user.save(); // @
    assert!(vec![User][0].len(), pair.1.save()); // @
    state.save(); // => save unknown_receiver
}",
    );
}

#[test]
fn traits_pass_their_types_on() {
    check_calls(
        "
struct Users;
impl Iterator for Users { type Item = User; fn next(&mut self) -> Option<Self::Item> {} }
trait Source { type Output; fn get(&self) -> Self::Output; fn same(self) -> Self { self } }
impl Source for Team { type Output = User; fn get(&self) -> User {} }
trait Named { fn name(&self); }
struct Holder<T>(T);
impl<T: Clone> Holder<T> { fn item(self) -> T {} }
fn g(holder: Holder<User>) { holder.item().save() } // @
struct Id;
impl From<User> for Id { fn from(_: User) -> Self {} }
impl From<Team> for Id { fn from(_: Team) -> Self {} }
fn f<T: Clone + Source<Output = User>>(users: Users, team: Team, any: T) where T: Named {
    for user in users { user.save() } // @
    users.skip(1).last().unwrap().save(); // @
    team.same().lead.save(); // @
    any.get().save(); // => get src/lib.rs:Source.get, save src/lib.rs:User.save
    any.name(); // => name src/lib.rs:Named.name
    <Team as Source>::get(&team); // => get src/lib.rs:Team.get
    Id::from(team); // => from src/lib.rs:Id.from@From<Team>
    Id::from(unknown()); // => from ambiguous
}",
    );
}

#[test]
fn a_standard_conversion_calls_the_implementation_of_the_project() {
    check_calls(
        "
impl Display for User { fn fmt(&self) {} }
impl Debug for User { fn fmt(&self) {} }
impl FromStr for User { fn from_str(_: &str) -> Result<Self, ()> {} }
impl Default for User { fn default() -> Self {} }
impl From<Team> for User { fn from(_: Team) -> Self {} }
impl From<&str> for User { fn from(_: &str) -> Self {} }
fn f(user: User, team: Team, text: String) {
    user.to_string(); // => to_string src/lib.rs:User.fmt@Display
    team.to_string(); // => to_string external
    text.parse::<User>()?.save(); // => parse src/lib.rs:User.from_str, save src/lib.rs:User.save
    let _: User = text.parse().unwrap(); // => parse src/lib.rs:User.from_str
    let _: User = text.trim().into(); // => into src/lib.rs:User.from@From<&str>
    Team { lead: Default::default() }; // => default src/lib.rs:User.default
}",
    );
}
