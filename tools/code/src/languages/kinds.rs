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
    Block CallExpression Comment Decorator ExpressionStatement FieldDeclaration
    ForStatement GenericType Identifier IfStatement ImportStatement IndexExpression Module
    ParenthesizedExpression String TypeIdentifier TypeParameter UnaryExpression UnionType ArrayType
    AssignmentExpression AwaitExpression PointerType FunctionDeclaration Pair ParenthesizedType
    // Rust
    AbstractType AttributeItem BlockComment BoundedType ClosureExpression ConstItem
    Crate DynamicType EnumItem EnumVariant ExternCrateDeclaration FieldExpression FieldPattern
    ForExpression FunctionItem FunctionSignatureItem GenericFunction GenericTypeWithTurbofish
    IfExpression ImplItem InnerAttributeItem LetCondition LetDeclaration Lifetime LineComment
    MacroDefinition MacroInvocation MatchExpression ModItem MutPattern
    OrderedFieldDeclarationList Parameter PrimitiveType RangeExpression RefPattern
    ReferenceExpression ReferencePattern ReferenceType ScopedIdentifier ScopedTypeIdentifier
    ScopedUseList SelfParameter StaticItem StringLiteral StructExpression StructItem StructPattern
    Super TokenTree TraitItem TryExpression TupleStructPattern TypeCastExpression TypeItem
    UnionItem UseAsClause UseDeclaration UseList UseWildcard VisibilityModifier WhereClause
    WhileExpression Label Metavariable TokenRepetition TypeArguments
    // Python
    AliasedImport AsPattern Assignment Attribute AugmentedAssignment Await BinaryOperator
    BooleanOperator Call CasePattern ClassDefinition ConcatenatedString ConditionalExpression
    DecoratedDefinition DefaultParameter Dictionary DictionaryComprehension DottedName ForInClause
    FunctionDefinition GeneratorExpression GlobalStatement ImportFromStatement Integer
    KeywordArgument KeywordPattern Lambda List ListComprehension NamedExpression None
    NonlocalStatement RelativeImport Set SetComprehension Slice StringContent Subscript Tuple Type
    TypedDefaultParameter TypedParameter WildcardImport WithItem ClassPattern
    FutureImportStatement
    // Go
    CommunicationCase CompositeLiteral ConstSpec DefaultCase ExpressionCase
    ExpressionSwitchStatement FuncLiteral ImportSpec InterfaceType InterpretedStringLiteral MapType
    MethodDeclaration MethodElem PackageClause QualifiedType RangeClause ReceiveStatement
    SelectorExpression ShortVarDeclaration SliceExpression SliceType StructType TypeAlias
    TypeAssertionExpression TypeCase TypeElem TypeSpec TypeSwitchStatement VarSpec
    VariadicParameterDeclaration ConstDeclaration VarDeclaration TypeDeclaration KeyedElement
    LiteralValue
    // TypeScript and JavaScript
    AbstractClassDeclaration AbstractMethodSignature AccessibilityModifier AmbientDeclaration Array
    ArrowFunction AsExpression AssignmentPattern BinaryExpression CatchClause Class
    ClassDeclaration ClassHeritage EnumDeclaration ExportClause ExportStatement ExtendsClause
    ExtendsTypeClause FieldDefinition ForInStatement FunctionExpression FunctionSignature
    GeneratorFunction GeneratorFunctionDeclaration ImplementsClause Import ImportClause
    ImportRequireClause InterfaceDeclaration InternalModule JsxOpeningElement JsxSelfClosingElement
    LexicalDeclaration LiteralType MemberExpression MethodDefinition MethodSignature NamedImports
    NamespaceExport NamespaceImport NestedIdentifier NestedTypeIdentifier NewExpression
    NonNullExpression Null Number Object ObjectAssignmentPattern ObjectPattern ObjectType
    OptionalParameter PairPattern PredefinedType PropertySignature PublicFieldDefinition
    ReadonlyType Regex RequiredParameter SatisfiesExpression ShorthandPropertyIdentifier
    ShorthandPropertyIdentifierPattern StatementBlock SubscriptExpression SwitchBody TemplateString
    TernaryExpression This ThisType TypeAliasDeclaration TypeAnnotation Undefined
    VariableDeclaration JsxClosingElement TypeQuery
}

grammar_names! { Field:
    Alias Alternative Argument Arguments Attribute Body Bounds Condition Consequence Constraint
    Constructor Declaration Decorator Definition Element Field Function Key Left Length List Macro Module ModuleName
    Name Object Operand Package Parameter Parameters Path Pattern Property Receiver Result
    ReturnType Right Source Subscript Superclasses Trait Type TypeArguments TypeParameters Value
}
