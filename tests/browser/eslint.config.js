//! The linter of the files that tsconfig.json lists. It runs in the top directory, from where it reaches the examples.

import js from '@eslint/js';

// The type checker finds undefined names, and knows those of the browser and of Node.js.
export default [js.configs.recommended, { rules: { 'no-undef': 'off', eqeqeq: 'error', 'prefer-const': 'error' } }];
