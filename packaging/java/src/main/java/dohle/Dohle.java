package dohle;

import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import java.nio.file.Path;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/**
 * The JUnit 5 extension: with {@code @ExtendWith(Dohle.class)}, a {@link Cluster} parameter gets a new cluster for each test.
 *
 * <p>If a {@code @BeforeAll} method or a constructor has such a parameter, all tests of the class share that cluster.
 */
public final class Dohle implements ParameterResolver, AfterEachCallback, AfterAllCallback {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(Dohle.class);

    /** The cluster of a test, or of the tests of a class: see {@link Cluster#start(int, Path, String...)}. */
    @Inherited
    @Retention(RetentionPolicy.RUNTIME)
    @Target({ElementType.TYPE, ElementType.METHOD})
    public @interface Options {
        int nodes() default 1;

        String apply() default "";

        String[] settings() default {};
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Cluster.class;
    }

    @Override
    public Cluster resolveParameter(ParameterContext parameter, ExtensionContext context) {
        // A store falls back on those of the enclosing classes. With other options, a test gets its own cluster.
        Options options = options(context);
        return context.getStore(NAMESPACE).getOrComputeIfAbsent(options, Dohle::start, Cluster.class);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        Cluster cluster = context.getStore(NAMESPACE).get(options(context), Cluster.class);
        if (cluster != null && context.getExecutionException().isPresent()) {
            try {
                System.err.print(cluster.log());
            } catch (DohleException stopped) {
                System.err.println(stopped.getMessage());
            }
        }
        closeOwnCluster(context);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        closeOwnCluster(context);
    }

    private static void closeOwnCluster(ExtensionContext context) {
        Cluster cluster = context.getStore(NAMESPACE).remove(options(context), Cluster.class);
        if (cluster != null && context.getExecutionException().isPresent()) {
            cluster.stop();
        } else if (cluster != null) {
            cluster.close();
        }
    }

    private static Cluster start(Options options) {
        return Cluster.start(options.nodes(), options.apply().isEmpty() ? null : Path.of(options.apply()), options.settings());
    }

    private static Options options(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), Options.class)
                .or(() -> context.getParent().map(Dohle::options))
                .orElse(Defaults.class.getAnnotation(Options.class));
    }

    @Options
    private static final class Defaults {}
}
