use super::check;
use crate::resolve::Relation;
use crate::resolve::tests::edges;

const USER: (&str, &str) = (
    "u.py",
    "class User:\n    def save(self): pass\nclass Team:\n    lead: User\n    def save(self): pass\n",
);

/// `@` in an expectation stands for `User.save`.
fn source(text: &str) -> String {
    let head = "from typing import *\nfrom u import User, Team\n";
    head.to_owned() + &text.replace("# @", "# => save u.py:User.save")
}

#[test]
fn a_parameter_of_a_test_is_the_value_of_its_fixture() {
    let conftest = source(
        "
@pytest.fixture
def team(): return Team()
@pytest.fixture(scope='session')
def user(team):
    yield team.lead
@pytest.fixture(name='renamed')
async def make() -> AsyncIterator[User]:
    yield unknown()
def helper(): return User()
",
    );
    let tests = source(
        "
@fixture
def team(team): return team.lead
def test_shared(user, renamed, helper):
    user.save()  # @
    renamed.save()  # @
    helper.save()  # => save unknown_receiver
def test_overridden(team):
    team.save()  # @
@pytest.mark.parametrize('other, user', [])
def test_parametrized(other, user):
    user.save()  # => save unknown_receiver
def no_test(user):
    user.save()  # => save unknown_receiver
class TestGroup:
    @pytest.fixture
    def own(self): return User()
    def test(self, own):
        own.save()  # @
",
    );
    let project = check(&[
        USER,
        ("tests/conftest.py", &conftest),
        ("tests/unit/test_a.py", &tests),
    ]);
    let references = edges(&project, "tests/unit/test_a.py", Relation::References);
    assert!(references.contains(&"test_shared -> tests/conftest.py:make".to_owned()));
}

#[test]
fn collections_pass_their_items_on() {
    let text = source(
        "
class Row(TypedDict):
    user: User
Teams = dict[str, Team]
def f(by_id: 'Optional[Dict[int, User]]', teams: Teams, row: Row, pair: tuple[Team, User], *rest: User):
    by_id[1].save()  # @
    by_id.get(1).save()  # @
    for _, team in teams.items():
        team.lead.save()  # @
    [it.save() for it in [team.lead for team in teams.values()]]  # @
    sorted(by_id.values(), key=lambda it: it.save())  # @
    row['user'].save()  # @
    row.get('user').save()  # @
    _, second = pair
    second.save()  # @
    for index, one in enumerate(rest):
        one.save()  # @
    by_id.save()  # => save external
",
    );
    check(&[USER, ("m.py", &text)]);
}

#[test]
fn results_follow_from_type_arguments_and_from_bodies() {
    let text = source(
        "
T = TypeVar('T')
class Box(Generic[T]):
    def __init__(self, item: T): self.item = item
    def __enter__(self): return self
    def each(self, visit: Callable[[T], None]): pass
class Users(Box[User]):
    def first(self): return self.item
def create[A](kind: type[A]) -> A: pass
@overload
def find(kind: Literal['team']) -> Team: ...
@overload
def find(kind: Literal['user']) -> User: ...
def find(kind): pass
@contextmanager
def opened():
    yield User()
if TYPE_CHECKING:
    class Factory(Protocol):
        def __call__(self) -> User: ...
else:
    class Factory: pass
def g(factory: Factory):
    factory().save()  # => save u.py:User.save unknown_receiver
    functools.partial(User)().save()  # @
async def later(): return User()
async def f():
    Box(User()).item.save()  # @
    Users().each(lambda it: it.save())  # @
    with Users() as users, opened() as user:
        users.first().save()  # @
        user.save()  # @
    create(User).save()  # @
    find('user').save()  # @
    (await later()).save()  # @
    cast('User', unknown).save()  # @
",
    );
    check(&[USER, ("m.py", &text)]);
}

#[test]
fn assignments_and_conditions_decide_the_type_at_each_place() {
    let text = source(
        "
def f(it, one: User | Team, user: User):
    if isinstance(it, User):
        it.save()  # @
    it.save()  # => save unknown_receiver
    it = Team()
    it = it.lead
    it.save()  # @
    while it:
        it.save()  # => save u.py:Team.save u.py:User.save
        it = Team()
    if isinstance(user, Sized):
        user.save()  # => save u.py:User.save external
    if isinstance(one, Team):
        return
    one.save()  # @
",
    )
    .replace("from typing import *", "from typing import Sized");
    check(&[USER, ("m.py", &text)]);
}
