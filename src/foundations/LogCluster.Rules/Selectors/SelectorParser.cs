using static LogCluster.Rules.Selectors.SelectorOperators;

namespace LogCluster.Rules.Selectors;

/// <summary>
/// Parses a selector by recursive descent. A chain of operators becomes a loop, so only parentheses and prefixes count as nesting.
/// <code>
/// or         = and { OR and }
/// and        = not { AND not }
/// not        = NOT not | predicate
/// predicate  = sum [ comparison sum | IS [NOT] NULL | [NOT] ( BETWEEN sum AND sum | IN list | LIKE text [ESCAPE text] ) ]
/// sum        = product { (+ | -) product }
/// product    = operand { (* | / | %) operand }
/// operand    = (+ | -) operand | "(" or ")" | literal | identifier
/// </code>
/// </summary>
internal sealed class SelectorParser(string text, SelectorDialect dialect)
{
    private const int DepthMax = 100;

    private readonly SelectorLexer _lexer = new(text);
    private Token _token;
    private int _depth;

    /// <summary>The LIKE patterns that <see cref="Parse"/> has found.</summary>
    public List<LikePattern> Patterns { get; } = [];

    public Expression Parse()
    {
        Advance();
        var root = Require(ValueKind.Condition, ParseOr());
        return _token.Symbol == "" ? root : throw Expected("an operator");
    }

    private static Expression Condition(Func<SelectorInput, bool?> evaluate) => new(ValueKind.Condition, input => Box(evaluate(input)));

    private static Expression Not(Expression operand) => Condition(input => !(operand.Evaluate(input) as bool?));

    private static Expression Constant(ValueKind kind, object? value) => new(kind, _ => value) { Constant = value };

    private bool? Compare(string symbol, object? left, object? right) =>
        dialect == SelectorDialect.RocketMq
            ? SelectorOperators.Compare(symbol, ConvertText(left, like: right), ConvertText(right, like: left))
            : SelectorOperators.Compare(symbol, left, right);

    private Expression Comparison(string symbol, Expression left, Expression right) =>
        Condition(input => Compare(symbol, left.Evaluate(input), right.Evaluate(input))) with
        {
            CorrelationId = (symbol, left.Identifier ?? right.Identifier) is ("=", SelectorInput.CorrelationIdName)
                ? (left.Constant ?? right.Constant) as string
                : null,
        };

    private Expression ParseOr() => ParseJunction("OR", () => ParseJunction("AND", ParseNot));

    private Expression ParseJunction(string symbol, Func<Expression> parseOperand)
    {
        List<Expression> operands = [parseOperand()];
        if (_token.Symbol != symbol)
            return operands[0];
        Require(ValueKind.Condition, operands[0]);
        while (Accept(symbol))
            operands.Add(Require(ValueKind.Condition, parseOperand()));
        var isOr = symbol == "OR";
        return Condition(input => Combine(operands, decisive: isOr, input)) with
        {
            CorrelationId = isOr ? null : operands.Find(operand => operand.CorrelationId is not null)?.CorrelationId,
        };
    }

    private Expression ParseNot() => Accept("NOT") ? Not(Require(ValueKind.Condition, Nested(ParseNot))) : ParsePredicate();

    private Expression ParsePredicate()
    {
        var left = ParseSum();
        if (_token.Symbol is "=" or "<>" or "<" or "<=" or ">" or ">=")
            return Comparison(Advance().Symbol!, left, ParseSum());
        var (isNullTest, isNegated) = (Accept("IS"), Accept("NOT"));
        if (isNullTest)
        {
            Expect("NULL");
            return Condition(input => left.Evaluate(input) is null != isNegated);
        }

        if (Accept("BETWEEN"))
            return ParseBetween(left, isNegated);
        var predicate =
            Accept("IN") ? ParseIn(left)
            : dialect == SelectorDialect.RocketMq
                ? ParseTextTest(left) ?? (isNegated ? throw Expected("BETWEEN, IN or a text operator") : left)
            : Accept("LIKE") ? ParseLike(left)
            : isNegated ? throw Expected("BETWEEN, IN or LIKE")
            : left;
        return isNegated ? Not(predicate) : predicate;
    }

    private Expression ParseBetween(Expression operand, bool isNegated)
    {
        var low = ParseSum();
        Expect("AND");
        var high = ParseSum();
        return Condition(input =>
        {
            var (value, min, max) = (operand.Evaluate(input), low.Evaluate(input), high.Evaluate(input));
            return isNegated ? Compare("<", value, min) | Compare(">", value, max) : Compare(">=", value, min) & Compare("<=", value, max);
        });
    }

    private Expression ParseIn(Expression operand)
    {
        Expect("(");
        var members = new HashSet<string>(StringComparer.Ordinal) { ParseText() };
        while (Accept(","))
            members.Add(ParseText());
        Expect(")");
        var lengthMax = members.Max(member => member.Length);

        // The result is unknown for a non-string value, because the Jakarta Messaging TCK requires that NOT IN does not match it.
        return Condition(input => operand.Evaluate(input) is string value ? value.Length <= lengthMax && members.Contains(value) : null);
    }

    private Expression ParseLike(Expression operand)
    {
        var (index, pattern, escape) = (_token.Index, ParseText(), Accept("ESCAPE") ? ParseText() : null);
        if (escape is { Length: not 1 })
            throw SelectorLexer.Error(index, "the ESCAPE of this pattern must be one character");
        var like = new LikePattern(pattern, escape?[0]);
        Patterns.Add(like);
        return Condition(input => operand.Evaluate(input) is { } value ? value is string found && like.Matches(found, input) : null);
    }

    /// <summary>Parses CONTAINS, STARTSWITH or ENDSWITH; returns null at any other token.</summary>
    private Expression? ParseTextTest(Expression operand)
    {
        Func<string, string, bool>? test = _token.Identifier?.ToUpperInvariant() switch
        {
            "CONTAINS" => (value, part) => value.Contains(part, StringComparison.Ordinal),
            "STARTSWITH" => (value, part) => value.StartsWith(part, StringComparison.Ordinal),
            "ENDSWITH" => (value, part) => value.EndsWith(part, StringComparison.Ordinal),
            _ => null,
        };
        if (test is null)
            return null;
        Advance();
        var wanted = ParseText();
        return Condition(input =>
        {
            if (operand.Evaluate(input) is not string value)
                return null;
            input.Steps += value.Length;
            return test(value, wanted);
        });
    }

    private Expression ParseSum() =>
        dialect == SelectorDialect.RocketMq ? ParseOperand() : ParseArithmetic("+-", () => ParseArithmetic("*/%", ParseOperand));

    private Expression ParseArithmetic(string symbols, Func<Expression> parseOperand)
    {
        var (first, steps) = (parseOperand(), new List<(char Symbol, Expression Operand)>());
        while (_token.Symbol is [var symbol] && symbols.Contains(symbol, StringComparison.Ordinal))
        {
            Require(ValueKind.Number, first);
            Advance();
            steps.Add((symbol, Require(ValueKind.Number, parseOperand())));
        }

        return steps is []
            ? first
            : new(ValueKind.Number, input =>
                steps.Aggregate(first.Evaluate(input), (left, step) => Calculate(step.Symbol, left, step.Operand.Evaluate(input)))
            );
    }

    private Expression ParseOperand()
    {
        switch (Advance())
        {
            case { Identifier: { } name }:
                return new(ValueKind.Any, input => input[name]) { Identifier = name };
            case { Literal: { } value }:
                return Constant(value is string ? ValueKind.Text : ValueKind.Number, value);
            case { Symbol: ("TRUE" or "FALSE") and var truth }:
                return Constant(ValueKind.Condition, truth == "TRUE");
            case { Symbol: "NULL" }:
                return Constant(ValueKind.Any, value: null);
            case { Symbol: [('+' or '-') and var sign] }:
                var operand = Require(ValueKind.Number, Nested(ParseOperand));
                return new(ValueKind.Number, input => Calculate(sign, 0L, operand.Evaluate(input)));
            case { Symbol: "(" }:
                var inner = Nested(ParseOr);
                Expect(")");
                return inner;
            case var other:
                throw SelectorLexer.Error(other.Index, "expected a value or an identifier");
        }
    }

    private string ParseText() => _token.Literal is string ? (string)Advance().Literal! : throw Expected("a string in single quotes");

    private Expression Nested(Func<Expression> parse)
    {
        var inner = ++_depth <= DepthMax ? parse() : throw Expected($"at most {DepthMax} levels of nesting");
        _depth--;
        return inner;
    }

    private Expression Require(ValueKind kind, Expression parsed) =>
        parsed.Kind == kind || parsed.Kind == ValueKind.Any
            ? parsed
            : throw Expected($"a {(kind == ValueKind.Number ? "number" : "condition")} before this position");

    private Token Advance()
    {
        (var current, _token) = (_token, _lexer.Next());
        return current;
    }

    private bool Accept(string symbol) => _token.Symbol == symbol && Advance().Symbol == symbol;

    private void Expect(string symbol)
    {
        if (!Accept(symbol))
            throw Expected(symbol);
    }

    private FormatException Expected(string expectation) => SelectorLexer.Error(_token.Index, $"expected {expectation}");
}
