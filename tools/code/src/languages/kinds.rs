//! The node kinds and field names that extraction reads, across all grammars.

/// Defines an enum whose variants are the grammars' names in camel case.
macro_rules! grammar_names {
    ($name:ident: $($variant:ident)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[allow(clippy::enum_variant_names, reason = "the grammars choose the names")]
        pub(super) enum $name {
            Other,
            $($variant,)*
        }

        impl $name {
            pub(super) fn named(name: &str) -> Self {
                let name = name.replace('_', "");
                [$((stringify!($variant), Self::$variant),)*]
                    .into_iter()
                    .find(|(variant, _)| variant.eq_ignore_ascii_case(&name))
                    .map_or(Self::Other, |(_, variant)| variant)
            }
        }
    };
}

grammar_names! { Kind:
    // Several languages
    ArrayType AssignmentExpression AwaitExpression Block CallExpression Comment Decorator
    ExpressionStatement False FieldDeclaration ForStatement FunctionDeclaration FunctionType
    GenericType Identifier IfStatement ImportStatement IndexExpression Module Pair
    ParenthesizedExpression ParenthesizedType PointerType ReturnStatement String True TuplePattern
    TupleType TypeIdentifier TypeParameter UnaryExpression UnionType
    // Rust
    AbstractType ArrayExpression AssociatedType AsyncBlock AttributeItem BlockComment BoundedType
    BracketedType CapturedPattern ClosureExpression ConstItem ConstParameter Crate DynamicType
    ElseClause EnumItem EnumVariant ExternCrateDeclaration FieldExpression FieldPattern
    ForExpression FunctionItem FunctionModifiers FunctionSignatureItem GenericFunction
    GenericTypeWithTurbofish
    HigherRankedTraitBound IfExpression ImplItem InnerAttributeItem IntegerLiteral Label
    LetCondition LetDeclaration Lifetime LineComment MacroDefinition MacroInvocation MatchExpression
    Metavariable ModItem MutPattern OrPattern OrderedFieldDeclarationList Parameter PrimitiveType
    RangeExpression RefPattern ReferenceExpression ReferencePattern ReferenceType
    RemainingFieldPattern ScopedIdentifier ScopedTypeIdentifier ScopedUseList SelfParameter
    SlicePattern StaticItem StringLiteral StructExpression StructItem StructPattern Super
    TokenRepetition TokenTree TraitItem TryExpression TupleExpression TupleStructPattern
    TypeArguments TypeBinding TypeCastExpression TypeItem UnionItem UnitType UnsafeBlock UseAsClause
    UseDeclaration UseList UseWildcard VisibilityModifier WhereClause WhileExpression
    // Python
    AliasedImport AsPattern AssertStatement Assignment Attribute AugmentedAssignment Await
    BinaryOperator BooleanOperator BreakStatement Call CasePattern ClassDefinition ClassPattern
    ConcatenatedString ConditionalExpression ContinueStatement DecoratedDefinition DefaultParameter
    Dictionary DictionaryComprehension DictionarySplat DictionarySplatPattern DottedName
    ExpressionList ForInClause FunctionDefinition FutureImportStatement GeneratorExpression
    GlobalStatement IfClause ImportFromStatement Integer KeywordArgument KeywordPattern
    KeywordSeparator Lambda List ListComprehension ListSplat ListSplatPattern NamedExpression None
    NonlocalStatement NotOperator PositionalSeparator RaiseStatement RelativeImport Set
    SetComprehension Slice StringContent Subscript Tuple TypeAliasStatement TypedDefaultParameter
    TypedParameter WhileStatement WildcardImport WithItem Yield
    // Go
    ChannelType CommunicationCase CompositeLiteral ConstDeclaration ConstSpec DefaultCase
    ExpressionCase ExpressionSwitchStatement FuncLiteral ImportSpec InterfaceType
    InterpretedStringLiteral KeyedElement LiteralValue MapType MethodDeclaration MethodElem
    PackageClause ParameterList QualifiedType RangeClause ReceiveStatement SelectorExpression
    ShortVarDeclaration SliceExpression SliceType StructType TypeAlias TypeAssertionExpression
    TypeCase TypeDeclaration TypeElem TypeSpec TypeSwitchStatement VarDeclaration VarSpec
    VariadicParameterDeclaration
    // TypeScript and JavaScript
    AbstractClassDeclaration AbstractMethodSignature AccessibilityModifier AmbientDeclaration Array
    ArrayPattern ArrowFunction AsExpression AssignmentPattern AugmentedAssignmentExpression
    BinaryExpression CallSignature CatchClause Class ClassDeclaration ClassHeritage ConditionalType
    ConstructSignature ConstructorType EnumDeclaration ExportClause ExportStatement ExtendsClause
    ExtendsTypeClause FieldDefinition ForInStatement FunctionExpression FunctionSignature
    GeneratorFunction GeneratorFunctionDeclaration ImplementsClause Import ImportClause
    ImportRequireClause IndexSignature IndexTypeQuery InterfaceDeclaration InternalModule
    IntersectionType JsxClosingElement JsxOpeningElement JsxSelfClosingElement LexicalDeclaration
    LiteralType LookupType MemberExpression MethodDefinition MethodSignature NamedImports
    NamespaceExport NamespaceImport NestedIdentifier NestedTypeIdentifier NewExpression
    NonNullExpression Null Number Object ObjectAssignmentPattern ObjectPattern ObjectType
    OptionalParameter OptionalType PairPattern PredefinedType PropertySignature
    PublicFieldDefinition ReadonlyType Regex RequiredParameter RestPattern RestType
    SatisfiesExpression ShorthandPropertyIdentifier ShorthandPropertyIdentifierPattern SpreadElement
    StatementBlock SubscriptExpression SwitchBody TemplateLiteralType TemplateString
    TernaryExpression This ThisType ThrowStatement TypeAliasDeclaration TypeAnnotation TypePredicate
    TypePredicateAnnotation TypeQuery Undefined VariableDeclaration YieldExpression
}

grammar_names! { Field:
    Alias Alternative Argument Arguments Attribute Body Bounds Condition Consequence Constructor
    Declaration Decorator DefaultType Definition Element Field Function Index IndexType Key Left
    Length List Macro Module ModuleName Name Object Operand Package Parameter Parameters Path
    Pattern Property Receiver Result ReturnType Right Source Subscript Superclasses Trait Type
    TypeArguments TypeParameters Value
}
