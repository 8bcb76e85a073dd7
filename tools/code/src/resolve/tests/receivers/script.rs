use super::check;
use crate::resolve::Relation;
use crate::resolve::tests::edges;

const USER: (&str, &str) = (
    "u.ts",
    "export class User { save() {} }\nexport class Team { save() {} lead!: User }",
);

/// `@` in an expectation stands for `User.save`.
#[track_caller]
fn check_calls(text: &str) {
    let text = format!("import {{ User, Team }} from './u';\n{text}");
    check(&[
        USER,
        ("m.ts", &text.replace("// @", "// => save u.ts:User.save")),
    ]);
}

#[test]
fn a_callback_takes_its_parameters_from_its_context() {
    check_calls(
        "
type Handler<T> = (subject: T, next: () => Team) => void;
interface Route<T> {
    (handler: Handler<T>): void;
    (path: string, ...handlers: Handler<T>[]): void;
    (code: 404, handler: (team: Team) => void): void;
}
interface Options { ready(user: User): void; nested?: { each: Handler<User>[] } }
class App<T> { get!: Route<T>; constructor(options?: Options) {} }
class Users extends App<User> {}
function on(event: 'team', listener: (team: Team) => void): void;
function on(event: 'user', listener: (user: User) => void): void;
function on(event: string, listener: any) {}
const app = new Users();
app.get((c) => c.save()); // @
app.get('/', async function (c) { c.save() }); // @
app.get('/', (_, next) => next().lead.save()); // @
new App<User>().get('/', (c) => {}, (c) => c.save()); // @
new App({ ready(user) { user.save() } }); // @
new App({ nested: { each: [(user) => user.save()] } }); // @
on('user', (it) => it.save()); // @
on('team', ({ lead }) => lead.save()); // @
on(unknown, (it) => it.save()); // => save unknown_receiver
const declared: Handler<User> = (c) => c.save(); // @
const cast = ((c) => c.save()) as Handler<User>; // @
function make(): Handler<User> { return (c) => c.save() } // @
foreign((c) => c.save()); // => save unknown_receiver
",
    );
}

#[test]
fn collections_and_promises_pass_their_items_on() {
    check_calls(
        "
async function f(teams: Team[], byName: Map<string, User>, byId: Record<string, User>,
        pair: [Team, User], later: Promise<Team>, table: { [id: string]: { user: User } }) {
    teams.map((team) => team.lead).filter(Boolean).forEach((it) => it.save()); // @
    teams.find((team) => true)?.lead.save(); // @
    byName.get('a')!.save(); // @
    for (const [, user] of byName) user.save(); // @
    for (const user of Object.values(byId)) user.save(); // @
    byId[key].save(); // @
    byId.first.save(); // @
    table['a'].user.save(); // @
    pair[1].save(); // @
    later.then((team) => team.lead).then((it) => it.save()); // @
    (await Promise.all(teams.map(async (team) => team.lead)))[0].save(); // @
    teams.save(); // => save external
}
",
    );
}

#[test]
fn results_follow_from_type_arguments_and_from_bodies() {
    check_calls(
        "
function same<T>(value: T): T { return value }
function create<T>(type: new () => T): T {}
function load<T>(): Promise<T> {}
function build() { return { user: new User() } }
class Box<T> { constructor(readonly item: T) {} get() { return this.item } self() { return this } }
class Crate extends Box<Team> { open() { return this.item.lead } }
async function f(built: ReturnType<typeof build>, proxy: Mocked<User>) {
    same(new User()).save(); // @
    create(User).save(); // @
    (await load<User>()).save(); // => load m.ts:load, save u.ts:User.save
    build().user.save(); // @
    built.user.save(); // @
    new Box(new User()).get().save(); // @
    new Crate().self().open().save(); // @
    proxy.save(); // => save unknown_receiver
}
",
    );
}

#[test]
fn conditions_choose_among_the_members_of_a_union() {
    check_calls(
        "
function isUser(it: unknown): it is User {}
function g(logger = console) { logger.save() } // => save unknown_receiver
function f(one: User | Team, any: any, holder: { it: unknown }) {
    one.save(); // => save u.ts:User.save u.ts:Team.save
    (any ?? new User()).save(); // => save u.ts:User.save unknown_receiver
    if (isUser(any)) any.save(); // @
    holder.it instanceof User && holder.it.save(); // @
    any.save(); // => save unknown_receiver
    if (one instanceof Team) return;
    one.save(); // @
}
",
    );
}

#[test]
fn a_type_may_be_declared_in_parts_or_be_part_of_another() {
    let text = "
interface Saves { save(): void }
interface Store { open(): void }
interface Store { close(): void }
interface Slim extends Pick<Store, 'open'> { close(): void }
class User { save() {} }
function saves(it: unknown): it is Saves {}
function f(store: Store, slim: Slim, one: string | User) {
    store.open(); store.close(); // => open m.ts:Store.open, close m.ts:Store#2.close
    slim.open(); // => open m.ts:Store.open
    if (saves(one)) one.save(); // => save m.ts:User.save
    const bound = store.open.bind(store);
    bound(); // => bound m.ts:Store.open
}";
    let project = check(&[("m.ts", text)]);
    assert_eq!(edges(&project, "m.ts", Relation::Implements), [""; 0]);
}

#[test]
fn a_variable_that_holds_a_function_is_called_too() {
    check_calls(
        "
function make() { const inner = () => {}; return inner }
const made = make();
made(); // => made m.ts:made m.ts:make.inner
",
    );
}
